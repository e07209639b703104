package agent

import (
	"fmt"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// TestManyTasksTakeSeveralSteps restarts an agent with many tasks, lets it register and lose its master, and then kills
// all the tasks. The rig checks each step.
func TestManyTasksTakeSeveralSteps(t *testing.T) {
	t.Parallel()
	const many = 300
	r := newRig(t, func(c *Config) {
		total, err := resource.Parse("cpus:10000;mem:1000000", "*")
		if err != nil {
			t.Fatal(err)
		}
		c.Resources, c.StepBudget = total, 200
	})
	r.register()
	var found []containerizer.Recovered
	for i := range many {
		found = append(found, containerizer.Recovered{ID: r.run(fmt.Sprintf("t%04d", i)), State: containerizer.Running, Pid: 42})
	}
	r.start(found...)
	if r.a.busy {
		t.Fatal("the agent's work never ends")
	}
	r.register()
	registered := 0
	for _, e := range r.log {
		if s, ok := e.(SendMaster); ok {
			registered += len(s.Msg.GetRegister().GetTasks())
		}
	}
	if registered != many {
		t.Fatalf("the agent registered with %d tasks, want %d", registered, many)
	}
	r.step(MasterGone{Conn: testConn})
	r.register()
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: "f1"}}})
	for _, c := range found {
		if c := r.a.containers[c.ID]; c != nil && c.task.kill == nil {
			t.Fatalf("task %s is not being killed", c.task.id)
		}
	}
}

// Events that have waited are handled in one step. The agent would end if that step's records didn't fit into the run store.
func TestLargeRecordsTakeSeveralSteps(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.AuthorizeTasks = true })
	r.register()
	r.a.busy = true // as it is during any long piece of work
	for i := range 3 {
		id := fmt.Sprint(i)
		m := inExecutor(id, true, with(func(ti *mesos.TaskInfo) {
			ti.Executor.ExecutorId.Value, ti.Executor.Data = &id, make([]byte, 3900<<10)
		}))
		m.Epoch = testEpoch
		r.stepOnce(MasterMessage{Conn: testConn, Msg: m})
	}
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: "f1"}}})
	for _, e := range r.log {
		written, _ := e.(Append)
		size := 0
		for _, op := range written.Ops {
			size += len(op.Value)
		}
		if size > 24<<20 {
			t.Errorf("a step writes %d MiB", size>>20)
		}
	}
	if len(r.a.frameworks) > 0 {
		t.Error("the framework wasn't removed")
	}
}
