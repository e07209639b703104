package client

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

func TestSkimTasks(t *testing.T) {
	t.Parallel()
	in := func(id *mesos.ContainerID) *mesos.TaskStatus {
		return &mesos.TaskStatus{ContainerStatus: &mesos.ContainerStatus{ContainerId: id}}
	}
	want := &mesos.Task{
		Name: new("name"), TaskId: &mesos.TaskID{Value: new("task")}, FrameworkId: &mesos.FrameworkID{Value: new("framework")},
		AgentId: &mesos.AgentID{Value: new("agent")}, State: mesos.TaskState_TASK_RUNNING.Enum(),
		Statuses: []*mesos.TaskStatus{in(&mesos.ContainerID{Value: new("child"), Parent: &mesos.ContainerID{Value: new("parent")}})},
	}
	whole := proto.CloneOf(want)
	whole.User = new("user")
	whole.Statuses = []*mesos.TaskStatus{in(&mesos.ContainerID{Value: new("earlier")}), want.GetStatuses()[0], {Timestamp: new(1.5)}}
	list := []*mesos.Task{whole}
	data, err := proto.MarshalOptions{AllowPartial: true}.Marshal(&master.Response_GetTasks{Tasks: list, CompletedTasks: list, UnreachableTasks: list})
	if err != nil {
		t.Fatal(err)
	}
	var s skimmer
	got := s.tasks(data)
	if len(got) != 3 || s.err != nil {
		t.Fatalf("got %v, %v", got, s.err)
	}
	for _, task := range got {
		if !proto.Equal(task, want) {
			t.Errorf("got %v, want %v", task, want)
		}
	}
	if s.tasks(data[:len(data)-1]); s.err == nil {
		t.Error("a response that was cut off is accepted")
	}
}

// A tenant's labels must not slow down an administrator's commands about other tasks. This test counts allocations, so it isn't parallel.
func TestFindingDecodesOnlyTheMatch(t *testing.T) {
	const n, items = 100, 500
	var tasks []*mesos.Task
	for i := range n {
		id := fmt.Sprint(i)
		tasks = append(tasks, &mesos.Task{
			Name: &id, TaskId: &mesos.TaskID{Value: &id}, FrameworkId: &mesos.FrameworkID{Value: &id}, AgentId: &mesos.AgentID{Value: &id},
			State: mesos.TaskState_TASK_RUNNING.Enum(), Labels: &mesos.Labels{Labels: slices.Repeat([]*mesos.Label{{Key: new("")}}, items)},
		})
	}
	data, _ := proto.Marshal(&master.Response{GetTasks: &master.Response_GetTasks{Tasks: tasks}})
	c := answeredWith(t, data)
	for name, find := range map[string]func() (*mesos.Task, error){
		"by name":      func() (*mesos.Task, error) { return c.FindTask(t.Context(), "7", "") },
		"after a kill": func() (*mesos.Task, error) { return c.task(t.Context(), tasks[7]) },
	} {
		var got *mesos.Task
		var err error
		if allocations := testing.AllocsPerRun(1, func() { got, err = find() }); allocations > n*items/2 {
			t.Errorf("finding a task %s takes %v allocations", name, allocations)
		}
		if err != nil || !proto.Equal(got, tasks[7]) {
			t.Errorf("the task found %s is incomplete, with the error %v", name, err)
		}
	}
}

func TestArgumentsKeepTheirBytes(t *testing.T) {
	t.Parallel()
	const latin1 = "caf\xe9"
	req, err := postQuickly("/", Command{Arguments: []string{"cat", latin1}}.info())
	if err != nil || !strings.Contains(string(req.Body), latin1) {
		t.Errorf("got %q, %v", req.Body, err)
	}
}
