package agent

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
)

// After a failover, the master reads the reports of all agents. A task must not add more to those than its principal pays for there.
func TestReportOfLargeStatuses(t *testing.T) {
	t.Parallel()
	states := []mesos.TaskState{mesos.TaskState_TASK_STARTING, mesos.TaskState_TASK_RUNNING}
	for _, labels := range []int{500, 990} {
		r := newRig(t)
		r.runExecutor()
		task := r.a.task("f1", "t1")
		for n := range keptUpdates {
			r.step(ExecutorCall{ID: 2, Container: task.executor.container.id, Call: &executorv1.Call{
				Type: executorv1.Call_UPDATE.Enum(), Update: &executorv1.Call_Update{Status: &mesos.TaskStatus{
					TaskId: &mesos.TaskID{Value: &task.id}, State: &states[n%2], Uuid: fmt.Appendf(nil, "%016d", n),
					Labels: &mesos.Labels{Labels: slices.Repeat([]*mesos.Label{{Key: new("")}}, labels)},
				}},
			}})
			r.ack("t1")
		}
		if m := task.linkMessage(); len(m.GetStatuses()) == 0 || proto.Size(m) > len(task.info)+linkv1.MaxStatuses {
			t.Errorf("with %d labels, the report has %d statuses and %d bytes", labels, len(m.GetStatuses()), proto.Size(m))
		}
	}
}
