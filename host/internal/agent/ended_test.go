package agent

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
)

func (r *rig) removeFramework(id string) {
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: id}}})
}

// A tenant launches tasks that the agent refuses, acknowledges nothing, removes its framework, and starts over.
func TestTasksOfRemovedFrameworksDontPileUp(t *testing.T) {
	t.Parallel()
	const tasks = 2 * forgetAtOnce
	for name, launch := range map[string]func(r *rig, framework string){
		"commands": func(r *rig, framework string) {
			for n := range tasks {
				r.say(runMessage(framework, fmt.Sprint(n)))
			}
		},
		"groups": func(r *rig, framework string) {
			group := &linkv1.RunGroup{}
			for n := range tasks {
				m := inExecutor(fmt.Sprint(n), true, func(fi *mesos.FrameworkInfo, _ *mesos.TaskInfo) { fi.Id.Value = &framework })
				if group.Tasks = append(group.Tasks, m.GetRunTask()); len(group.Tasks) == 10 {
					r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_RunGroup{RunGroup: group}})
					group = &linkv1.RunGroup{}
				}
			}
		},
	} {
		r := newRig(t)
		r.register()
		r.step(RefusalChanged{Refusal{DiskFull, "no room"}})
		for _, id := range []string{"f1", "f2", "f3"} {
			launch(r, id)
			kept := 0
			for _, f := range r.a.frameworks {
				kept += len(f.tasks)
			}
			if kept != tasks {
				t.Errorf("%s: after the launches of %s, the agent has %d tasks, want %d", name, id, kept, tasks)
			}
			r.removeFramework(id)
		}
		r.a.repeating[""] = r.now.Mono + time.Hour // the tenant's repeated updates don't delay this
		if r.pass(time.Second); len(r.a.frameworks)+len(r.a.quota.used)+len(r.a.ended) > 0 {
			t.Errorf("%s: left: the frameworks %v and the memory %v", name, r.a.frameworks, r.a.quota.used)
		}
	}
}

// The link holds back updates that are long or repeated. A tenant could use that to keep resources after its framework is removed.
func TestEndsOfRemovedFrameworksNeedNoCredit(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.step(RefusalChanged{Refusal{DiskFull, strings.Repeat("x", maxStatusMessage)}})
	r.say(runMessage("f1", "t1"))
	r.log = nil
	r.removeFramework("f1")
	var last *linkv1.StatusUpdate
	for _, e := range r.log {
		if sent, ok := e.(SendMaster); ok && sent.Msg.GetUpdate() != nil {
			last = sent.Msg.GetUpdate()
		}
	}
	if !last.GetFrameworkRemoved() || len(last.GetStatus()) > 2*shortMessage {
		t.Errorf("got an update with %d bytes and framework_removed = %t, want a short one with true", len(last.GetStatus()), last.GetFrameworkRemoved())
	}
}

// The executor's exit would wait behind its messages.
func TestMessagesToRemovedFrameworksAreDropped(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.runExecutor()
	r.removeFramework("f1")
	for _, e := range r.step(ExecutorCall{ID: 2, Container: c, Call: &executorv1.Call{Type: executorv1.Call_MESSAGE.Enum()}}) {
		if sent, ok := e.(SendMaster); ok {
			t.Errorf("the agent sent %v", sent.Msg)
		}
	}
}
