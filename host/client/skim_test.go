package client

import (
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
	data, err := proto.MarshalOptions{AllowPartial: true}.Marshal(&master.Response{
		Type: master.Response_GET_TASKS.Enum(), GetTasks: &master.Response_GetTasks{Tasks: list, CompletedTasks: list, UnreachableTasks: list},
	})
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

func TestArgumentsKeepTheirBytes(t *testing.T) {
	t.Parallel()
	const latin1 = "caf\xe9"
	req, err := postQuickly("/", Command{Arguments: []string{"cat", latin1}}.info())
	if err != nil || !strings.Contains(string(req.Body), latin1) {
		t.Errorf("got %q, %v", req.Body, err)
	}
}
