package agent

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
)

// TestMachineWithExecutors is like TestMachine, for custom and default executors that get GPUs and mapped ports from their tasks.
func TestMachineWithExecutors(t *testing.T) {
	t.Parallel()
	resources := parse(t, "cpus:4;mem:4096;gpus:4;ports:[31000-31099]")
	rapid.Check(t, func(rt *rapid.T) {
		w := newWorld(rt, rapid.Uint64().Draw(rt, "seed"))
		w.cfg.Resources = resources
		w.cfg.StepBudget = loop.MaxPiece + rapid.SampledFrom([]int{2, 10, 900}).Draw(rt, "room") // so that the agent can die in the middle of an event
		w.restart()
		w.calm()
		actions := w.actions()
		actions["run"] = func(rt *rapid.T) { w.runGroup(t, rt) }
		actions["progress"] = func(*rapid.T) { w.progress() }
		actions["order"] = w.giveOrder
		rt.Repeat(actions)
		w.settle()
		w.checkSettled()
	})
}

// runGroup launches tasks in a new executor.
func (w *world) runGroup(t *testing.T, rt *rapid.T) {
	if !w.admitted || w.removed || len(w.order) > 8 {
		return
	}
	executor, custom := fmt.Sprint("e", len(w.order)), rapid.Bool().Draw(rt, "custom")
	network, group := &mesos.NetworkInfo{Name: proto.String("n")}, &linkv1.RunGroup{}
	first := len(w.order)
	has := rapid.SliceOfN(rapid.SampledFrom([]string{"nothing", "gpu", "port"}), 1, 3).Draw(rt, "tasks")
	for i, what := range has {
		if what == "port" {
			mapping := &mesos.NetworkInfo_PortMapping{HostPort: proto.Uint32(uint32(31000 + first + i)), ContainerPort: proto.Uint32(80)}
			network.PortMappings = append(network.PortMappings, mapping)
		}
	}
	for i, what := range has {
		id := fmt.Sprint("t", first+i)
		w.tasks[id] = &simTask{id: id, known: true, grace: w.a.cfg.KillGrace, timeout: true, executor: executor, lends: what != "nothing"}
		w.order = append(w.order, id)
		more := map[string]string{"gpu": ";gpus:1", "port": fmt.Sprintf(";ports:[%d-%[1]d]", 31000+first+i)}[what]
		m := inExecutor(id, true, uses(t, "cpus:0.1;mem:32"+more), with(func(ti *mesos.TaskInfo) {
			if slowToEnd(ti); !custom {
				inPod(ti)
			}
			ti.Executor.ExecutorId.Value = &executor
			ti.Executor.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), NetworkInfos: []*mesos.NetworkInfo{network}}
		}))
		group.Tasks = append(group.Tasks, m.GetRunTask())
	}
	w.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_RunGroup{RunGroup: group}})
}

// giveOrder sometimes shuts down an executor, drains the agent, or removes the framework.
func (w *world) giveOrder(rt *rapid.T) {
	id, ok := w.anyTask(rt)
	if !ok || !w.admitted {
		return
	}
	switch rapid.IntRange(0, 3).Draw(rt, "order") {
	case 0:
		w.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownExecutor{ShutdownExecutor: &linkv1.ShutdownExecutor{
			FrameworkId: "f1", ExecutorId: w.tasks[id].executor,
		}}})
	case 1:
		w.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_Drain{Drain: &linkv1.Drain{Config: encode(&mesos.DrainConfig{MarkGone: proto.Bool(true)})}}})
	case 2:
		w.remove()
	}
}

func (w *world) remove() {
	w.removed = true
	w.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: "f1"}}})
}

func (w *world) launchExecutor(s containerizer.Spec) {
	c := &simContainer{id: s.ID, spec: s}
	w.containers[s.ID] = c
	for _, t := range w.tasks {
		if t.lends && t.executor == s.Executor {
			t.borrower = c
		}
	}
}

// advanceExecutor does what is special about the containers of executors and their tasks, and reports whether that was the container's step.
// An executor crashes unless status is 0. Otherwise, it finishes its tasks, and if it has borrowed from one, it stays until it's destroyed.
func (w *world) advanceExecutor(c *simContainer, status int) bool {
	if c.spec.Task != "" {
		parent := w.containers[c.spec.Parent]
		return parent != nil && parent.state == containerizer.Unstarted && !c.doomed
	}
	if !c.doomed && c.state == containerizer.Unstarted {
		return false
	}
	if c.doomed || status != 0 {
		return w.endNested(c)
	}
	return c.spec.Idle || w.act(c) || slices.ContainsFunc(w.order, func(id string) bool { return w.tasks[id].borrower == c })
}

// endNested ends one of the containers in a parent, and reports whether there was one.
func (w *world) endNested(parent *simContainer) bool {
	for _, id := range sortedKeys(w.containers) {
		if c := w.containers[id]; c.spec.Parent == parent.id && !c.ended {
			c.doomed, parent.doomed = true, true
			w.advance(c, 0)
			return true
		}
	}
	return false
}

// act makes the next call of a custom executor, and reports whether there was one.
func (w *world) act(c *simContainer) bool {
	e := w.a.containers[c.id].executor
	call := &executorv1.Call{Type: executorv1.Call_SUBSCRIBE.Enum()}
	if e.stream != 0 {
		i := slices.IndexFunc(e.tasks, (*task).delivered)
		if i < 0 {
			return false
		}
		t, state := e.tasks[i], mesos.TaskState_TASK_FINISHED
		if t.unstarted() {
			state = mesos.TaskState_TASK_RUNNING
		}
		call = &executorv1.Call{Type: executorv1.Call_UPDATE.Enum(), Update: &executorv1.Call_Update{Status: &mesos.TaskStatus{
			TaskId: &mesos.TaskID{Value: &t.id}, State: &state, Uuid: fmt.Appendf(nil, "%8s%8d", t.id, state),
		}}}
	}
	w.step(ExecutorCall{ID: 1, Container: c.id, Call: call})
	return true
}

// checkWithheld checks that the master doesn't hear of a task's end while an executor has the task's GPU or port.
func (w *world) checkWithheld(m *linkv1.ToMaster) {
	check := func(t *simTask, state int32) {
		if terminal(mesos.TaskState(state)) && t.borrower != nil && !t.borrower.ended {
			w.t.Fatalf("the end of task %s is reported before that of its executor", t.id)
		}
	}
	if u := m.GetUpdate(); u != nil {
		check(w.tasks[statusIn(SendMaster{Msg: m}).GetTaskId().GetValue()], u.GetLatestState())
	}
	for _, reported := range m.GetRegister().GetTasks() {
		ti, _ := decode[mesos.TaskInfo]("task", "", reported.GetTaskInfo())
		check(w.tasks[ti.GetTaskId().GetValue()], reported.GetLatestState())
	}
}
