package agent

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/link/linkv1"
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
