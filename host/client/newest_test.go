package client

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

func TestEndedNamesakesCountOnlyIfAllHaveEnded(t *testing.T) {
	t.Parallel()
	const running, killed = mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_KILLED
	for _, tt := range []struct {
		states []mesos.TaskState // oldest first
		id     string
		among  int
	}{
		{[]mesos.TaskState{killed, running, killed}, "1", 1},
		{[]mesos.TaskState{running, running, killed}, "1", 2},
		{[]mesos.TaskState{killed, killed, killed}, "2", 3},
	} {
		var tasks []*mesos.Task
		for n, state := range tt.states {
			id := &mesos.TaskID{Value: new(fmt.Sprint(n))}
			tasks = append(tasks, &mesos.Task{
				Name: new("web"), TaskId: id, FrameworkId: &mesos.FrameworkID{Value: new("f")},
				AgentId: &mesos.AgentID{Value: new("a")}, State: &state,
				Statuses: []*mesos.TaskStatus{{TaskId: id, State: &state, Timestamp: new(float64(n))}},
			})
		}
		data, err := proto.Marshal(&master.Response{GetTasks: &master.Response_GetTasks{Tasks: tasks}})
		if err != nil {
			t.Fatal(err)
		}
		task, among, err := answeredWith(t, data).FindNewestTask(t.Context(), "web", "")
		if id := task.GetTaskId().GetValue(); id != tt.id || among != tt.among || err != nil {
			t.Errorf("%v: got task %q among %d, %v; want %q among %d", tt.states, id, among, err, tt.id, tt.among)
		}
	}
}
