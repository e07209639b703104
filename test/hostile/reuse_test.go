//go:build linux

package hostile

import (
	"errors"
	"syscall"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// The end of a task is on its way to the master again while a new task gets the same ID. If the master took it for the end of the new
// task, that would run outside of all quotas, on resources that others are offered.
func TestReusedTaskID(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{})
	a := c.Agents[0]
	f := cluster.Subscribe(t, c, as(mallory), cluster.NotAcknowledging, cluster.With(func(i *mesos.FrameworkInfo) { i.FailoverTimeout = new(60.0) }))
	f.Launch(cluster.Shell("x", "true"))
	for _, state := range []mesos.TaskState{mesos.TaskState_TASK_STARTING, mesos.TaskState_TASK_RUNNING} {
		_ = f.Acknowledge(f.Await("x", state))
	}
	end := f.Await("x", mesos.TaskState_TASK_FINISHED)

	a.Signal(syscall.SIGSTOP) // a tenant can cause such a delay with messages
	defer a.Signal(syscall.SIGCONT)
	f.Resubscribe() // makes the agent repeat the update
	_ = f.Acknowledge(end)
	f.Launch(cluster.Shell("x", "sleep 1000"))
	before := len(f.History("x"))
	a.Signal(syscall.SIGCONT)

	cluster.Eventually(t, "the new task starts", func() error {
		if h := f.History("x"); len(h) == before || h[len(h)-1].GetState() != mesos.TaskState_TASK_STARTING {
			return errors.New(cluster.States(h))
		}
		return nil
	})
	var state struct {
		Slaves []struct {
			Used struct{ CPUs float64 } `json:"used_resources"`
		}
	}
	if err := c.Get("/slaves", &state); err != nil || state.Slaves[0].Used.CPUs == 0 {
		t.Errorf("the master doesn't count the task: %+v, %v", state, err)
	}
}
