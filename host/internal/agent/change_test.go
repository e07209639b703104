package agent

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
)

// All changes of a task share its description. If each counted it, a few updates would end the event streams of everybody.
func TestDescriptionCountsOnce(t *testing.T) {
	t.Parallel()
	const long = 1 << 20
	r := newRig(t)
	r.a.Changes()
	c := r.runExecutor(with(func(ti *mesos.TaskInfo) { ti.Name = new(strings.Repeat("x", long)) }))
	for n := range 20 {
		r.report(c, n, mesos.TaskState_TASK_RUNNING, nil)
	}
	_, changes := r.a.Changes()
	size := 0
	for _, change := range changes {
		size += change.Size()
	}
	if len(changes) < 20 || size < 3*long || size > 4*long { // there are three copies
		t.Errorf("%d changes have %d bytes", len(changes), size)
	}
}

// In one round, more tasks can complete than an executor keeps for readers. Subscribers still hear how each has ended.
func TestChangesOfOneRound(t *testing.T) {
	t.Parallel()
	r := crowdedRig(t)
	c := r.a.State().Framework("f1").Executor("e").Container
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: "f1"}}})
	r.a.Changes()
	const tasks = 2 * maxCompletedTasks
	for n := 1; n <= tasks; n++ {
		status := &mesos.TaskStatus{TaskId: &mesos.TaskID{Value: new(fmt.Sprint(n))}, State: mesos.TaskState_TASK_KILLED.Enum()}
		call := &executorv1.Call{Type: executorv1.Call_UPDATE.Enum(), Update: &executorv1.Call_Update{Status: status}}
		r.a.Step(r.now, ExecutorCall{ID: 2, Container: c, Call: call})
	}
	if _, changes := r.a.Changes(); len(changes) != tasks {
		t.Errorf("%d tasks have ended, but there are %d changes", tasks, len(changes))
	}
}

// Subscribers are told about a task that was waiting for the authorizer, even if it ends in the round in which it arrived.
func TestChangesOfTasksThatNeverLaunch(t *testing.T) {
	t.Parallel()
	for _, launch := range []*linkv1.ToAgent{runMessage("f1", "t1"), inExecutor("t1", true)} {
		for _, end := range []string{"denied", "killed", "shut down"} {
			r := newRig(t, func(c *Config) { c.AuthorizeTasks = true })
			r.register()
			r.a.Changes()
			say := func(msg *linkv1.ToAgent) []Effect {
				msg.Epoch = testEpoch
				return r.a.Step(r.now, MasterMessage{Conn: testConn, Msg: msg})
			}
			switch effects := say(launch); end {
			case "denied":
				for _, e := range effects {
					if q, ok := e.(Authorize); ok {
						r.a.Step(r.now, Authorized{Container: q.Container, Denied: "no"})
					}
				}
			case "killed":
				say(&linkv1.ToAgent{Body: &linkv1.ToAgent_KillTask{KillTask: &linkv1.KillTask{FrameworkId: "f1", TaskId: "t1"}}})
			default:
				say(&linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: "f1"}}})
			}
			_, changes := r.a.Changes()
			if end != "shut down" {
				r.say(updateFramework("f1", true)) // resending the update doesn't count as a change
			}
			_, later := r.a.Changes()
			changes = slices.DeleteFunc(append(changes, later...), func(c Change) bool { return c.Task == nil })
			if len(changes) != 1 || !changes[0].Added || !terminal(changes[0].Task.State) {
				t.Errorf("a task is %s (with an executor: %t), and the changes are %v", end, launch.GetRunTask().GetLaunchExecutor(), changes)
			}
		}
	}
}

// It takes several steps to end the tasks of an executor that the authorizer has denied. Subscribers are told about every task.
func TestChangesOfADeniedExecutor(t *testing.T) {
	t.Parallel()
	const tasks = 300
	r := newRig(t, func(c *Config) { c.AuthorizeTasks = true })
	r.register()
	for n := range tasks {
		r.say(inExecutor(fmt.Sprint(n), n == 0, with(func(ti *mesos.TaskInfo) {
			ti.Resources, ti.Resources[0].Scalar.Value = ti.Resources[:1], new(0.001)
		})))
	}
	state, _ := r.a.Changes()
	r.step(Authorized{Container: state.Framework("f1").Executor("e").Container, Denied: "no"})
	if _, changes := r.a.Changes(); len(changes) != tasks {
		t.Errorf("%d tasks have ended, but there are %d changes", tasks, len(changes))
	}
}

// A state that somebody still reads keeps operations in memory, so their removal counts for their principal.
func TestForgottenOperationsAreCounted(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	reserve := reserveMessage(t, "op-1", "op", dynamic(t, "cpus:2", "eng"), 1)
	op := reserve.GetApplyOperation().GetOperation()
	op.Principal = "alice"
	r.say(reserve)
	id, _ := saving(t, r.did)
	r.step(Synced{ID: id})
	r.a.Changes()
	r.a.forgetOperation(operationKey([]byte("op-1")))
	if _, changes := r.a.Changes(); len(changes) != 1 || changes[0].Owner() != "alice" || changes[0].Size() < len(op.GetInfo()) {
		t.Errorf("the changes are %+v", changes)
	}
}

// A reader of an old state keeps its decoded labels in memory. They take over 20 times as much space as encoded ones.
func TestLabelsCountAsDecoded(t *testing.T) {
	t.Parallel()
	const labels = 5000
	r := newRig(t)
	r.register()
	r.a.Changes()
	r.say(runMessage("f1", "t1", with(func(ti *mesos.TaskInfo) {
		ti.Labels = &mesos.Labels{Labels: slices.Repeat([]*mesos.Label{{Key: new("")}}, labels)}
	})))
	_, changes := r.a.Changes()
	size := 0
	for _, change := range changes {
		size += change.Size()
	}
	if size < 88*labels {
		t.Errorf("%d labels count as %d bytes", labels, size)
	}
}

// An executor's tasks share its labels. If each task counted them, a few tasks could end everybody's event streams.
func TestLabelsOfExecutorCountOnce(t *testing.T) {
	t.Parallel()
	const labels = 5000
	r := newRig(t)
	r.a.Changes()
	labeled := with(func(ti *mesos.TaskInfo) {
		ti.Executor.Labels = &mesos.Labels{Labels: slices.Repeat([]*mesos.Label{{Key: new("")}}, labels)}
	})
	r.runExecutor(labeled)
	for n := range 5 {
		r.say(inExecutor(fmt.Sprint(n), false, labeled))
	}
	_, changes := r.a.Changes()
	added, counted := 0, 0
	for _, change := range changes {
		if counted += change.labels; change.Added && change.Task != nil {
			added++
		}
	}
	if added != 6 || counted != labels {
		t.Errorf("%d tasks count %d labels, want 6 and %d", added, counted, labels)
	}
}
