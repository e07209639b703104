package agent

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// If another principal gets the id of a removed framework, it doesn't get the sandboxes, too.
func TestNewOwnerOfAnID(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	by := func(principal string) taskOption {
		return func(f *mesos.FrameworkInfo, _ *mesos.TaskInfo) { f.Principal = proto.String(principal) }
	}
	r.run("t1", by("web"))
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: "f1"}}})
	run := runMessage("f1", "t2", by("batch"))
	r.say(run)
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_UpdateFramework{UpdateFramework: &linkv1.UpdateFramework{FrameworkInfo: run.GetRunTask().GetFrameworkInfo()}}})
	for f := range r.a.State().Frameworks() {
		if info, err := f.Message(); err != nil || info.GetPrincipal() != "web" || f.Executor("t2") != nil {
			t.Errorf("framework %v, error %v", info, err)
		}
	}
}

// The agent charges for a framework's description once, so its state and its records must share one copy. After a restart, the master
// sends all large descriptions again, because the registration has only brief ones.
func TestOneCopyOfADescription(t *testing.T) { //nolint:paralleltest // it measures the heap
	const n, size = 20, 256 << 10
	named := func(letter string) taskOption {
		return func(fi *mesos.FrameworkInfo, _ *mesos.TaskInfo) { fi.Name = new(strings.Repeat(letter, size)) }
	}
	r := newRig(t, func(c *Config) { c.AuthorizeTasks = true }) // so readers see a framework before it's recorded
	r.register()
	before := liveHeap()
	check := func(when string) {
		r.did, r.log = nil, nil
		if grown := liveHeap() - before; grown > n*size*3/2 || len(r.a.frameworks) != n {
			t.Errorf("%s: %d descriptions of %d KiB take %d KiB", when, len(r.a.frameworks), size>>10, grown>>10)
		}
	}
	describe := func(letter string) (written int) {
		for i := range n {
			info := runMessage(fmt.Sprint(i), "t", named(letter)).GetRunTask().GetFrameworkInfo()
			r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_UpdateFramework{UpdateFramework: &linkv1.UpdateFramework{FrameworkInfo: info}}})
			written += len(r.did)
		}
		return written
	}
	for i := range n {
		r.say(runMessage(fmt.Sprint(i), "t", named("a")))
		r.step(Authorized{Container: r.a.task(fmt.Sprint(i), "t").container().id})
	}
	check("after the launches")
	describe("b")
	check("after a change")
	r.start()
	r.register()
	if describe("b") > 0 {
		t.Error("the agent records descriptions that haven't changed")
	}
	check("after a restart")
}

// A refused launch keeps its framework on the agent until it's acknowledged, and a framework can grow after its launches. Neither may take
// a principal far beyond its limit.
func TestDescriptionsStayWithinTheLimit(t *testing.T) {
	t.Parallel()
	const frameworks, size, limit = 20, 256 << 10, 1 << 20
	large := func(fi *mesos.FrameworkInfo, _ *mesos.TaskInfo) { fi.Name = new(strings.Repeat("x", size)) }
	for name, add := range map[string]func(r *rig, id string){
		"launch": func(r *rig, id string) { r.say(runMessage(id, "t", large)) },
		"update": func(r *rig, id string) {
			r.say(runMessage(id, "t"))
			info := runMessage(id, "t", large).GetRunTask().GetFrameworkInfo()
			r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_UpdateFramework{UpdateFramework: &linkv1.UpdateFramework{FrameworkInfo: info}}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, func(c *Config) { c.Quota = NewQuota(limit) })
			r.register()
			kept := 0
			for i := range frameworks {
				add(r, fmt.Sprint(i))
				kept += len(r.a.frameworks[fmt.Sprint(i)].info)
			}
			if kept > limit {
				t.Errorf("the descriptions take %d KiB, and the limit is %d", kept>>10, limit>>10)
			}
		})
	}
}

// A task starts only with its framework's current description, even if the task alone would fit.
func TestLaunchNeedsTheDescription(t *testing.T) {
	t.Parallel()
	const limit = 1 << 20
	large := func(fi *mesos.FrameworkInfo, _ *mesos.TaskInfo) { fi.Name = new(strings.Repeat("x", limit/2)) }
	r := newRig(t, func(c *Config) { c.Quota = NewQuota(limit) })
	r.register()
	r.say(runMessage("f0", "t", large))
	r.say(runMessage("f1", "refused", large))
	if s := r.lastUpdate("refused"); s.GetState() != mesos.TaskState_TASK_FAILED || !strings.Contains(s.GetMessage(), "max_principal_memory") {
		t.Errorf("status %v", s)
	}
	short := runMessage("f0", "t").GetRunTask().GetFrameworkInfo()
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_UpdateFramework{UpdateFramework: &linkv1.UpdateFramework{FrameworkInfo: short}}})
	r.run("fits", large)
	if kept := len(r.a.frameworks["f1"].info); kept < limit/2 {
		t.Errorf("the task runs with a description of %d bytes", kept)
	}
}

// A master that was elected in the meantime doesn't know that the framework was removed, so the agent must remember it.
func TestRemovalSurvivesRestart(t *testing.T) {
	t.Parallel()
	remove := &linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: "f1"}}}
	for name, run := range map[string]func(*rig) string{
		"command":  func(r *rig) string { r.register(); return r.run("t1") },
		"executor": func(r *rig) string { return r.runExecutor(with(slowToEnd)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			c := run(r)
			r.say(remove)
			r.start(containerizer.Recovered{ID: c, State: containerizer.Running})
			r.log = nil
			r.register()
			for _, e := range r.log {
				if s, ok := e.(SendMaster); ok && len(s.Msg.GetRegister().GetFrameworkInfos()) > 0 {
					t.Error("the agent reports the framework, so a new master would bring it back")
				}
			}
			r.pass(defaultShutdownGrace)
			if did := describeAll(r.log); !slices.Contains(did, "destroy") && !slices.Contains(did, "kill killed") {
				t.Errorf("the container outlives its grace period: %v", did)
			}
			r.start() // the container has ended meanwhile
			if len(r.a.frameworks) != 0 {
				t.Error("the agent still has the framework")
			}
		})
	}
}

// A master that wasn't told about a removed framework can give its ID to another principal, whose calls must not reach the old executors.
func TestCallsOfTheNextOwner(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.runExecutor(with(slowToEnd))
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: "f1"}}})
	r.register()
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_Message{Message: &linkv1.FrameworkMessage{FrameworkId: "f1", ExecutorId: "e"}}})
	if len(r.did) > 0 {
		t.Errorf("the message is delivered: %v", r.did)
	}
	r.killTask("t1", 0)
	r.expect()
	r.say(runMessage("f1", "t1"))
	r.expect("update t1 TASK_DROPPED REASON_EXECUTOR_TERMINATED")
}

// An agent can die before it has killed all tasks of a large framework.
func TestRestartFinishesRemoval(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.StepBudget = loop.MaxPiece + 2 })
	r.register()
	var found []containerizer.Recovered
	for i := range 4 {
		found = append(found, containerizer.Recovered{ID: r.run(fmt.Sprint(i)), State: containerizer.Running})
	}
	r.stepOnce(MasterMessage{Conn: r.a.link.conn, Msg: &linkv1.ToAgent{
		Epoch: r.a.epoch, Body: &linkv1.ToAgent_ShutdownFramework{ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: "f1"}},
	}})
	if !slices.ContainsFunc(r.a.frameworks["f1"].sortedTasks(), func(t *task) bool { return t.kill == nil }) {
		t.Fatal("one step has killed all tasks, so this test proves nothing")
	}
	r.start(found...)
	for _, task := range r.a.frameworks["f1"].sortedTasks() {
		if task.kill == nil {
			t.Errorf("task %s keeps running", task.id)
		}
	}
}
