package view

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

func TestEncodedTasksHaveTheirDescriptions(t *testing.T) {
	t.Parallel()
	want := &mesos.Task{
		Name: new(strings.Repeat("n", 127)), TaskId: &mesos.TaskID{Value: new(strings.Repeat("t", 200))},
		FrameworkId: &mesos.FrameworkID{Value: new("f")}, AgentId: &mesos.AgentID{Value: new("a")}, ExecutorId: &mesos.ExecutorID{Value: new("e")},
		State: mesos.TaskState_TASK_RUNNING.Enum(), User: new("app"), Labels: &mesos.Labels{Labels: []*mesos.Label{{Key: new("k")}}},
		Discovery: &mesos.DiscoveryInfo{Name: new("d")}, Container: &mesos.ContainerInfo{Hostname: new("c")},
		HealthCheck: &mesos.HealthCheck{DelaySeconds: new(1.0)}, KillPolicy: &mesos.KillPolicy{},
		Limits: map[string]*mesos.Value_Scalar{"cpus": {Value: new(2.0)}, "mem": {Value: new(3.0)}},
	}
	// Agents can report fields with the wrong type, and unknown ones.
	info := appendMessage([]byte("\x08\x01\x38\x01\xa2\x06\x01x\x53\x54"), &mesos.TaskInfo{
		Name: want.Name, Labels: want.Labels, Discovery: want.Discovery, Container: want.Container, HealthCheck: want.HealthCheck,
		KillPolicy: want.KillPolicy, Limits: want.Limits, Data: []byte("private"), Check: &mesos.CheckInfo{},
		Executor: &mesos.ExecutorInfo{ExecutorId: want.ExecutorId, Command: &mesos.CommandInfo{Value: new("private"), User: want.User}},
	})
	var tasks []*master.Task
	for _, cpus := range "1121345612" {
		r, _ := resource.Parse("cpus:"+string(cpus), "*")
		tasks = append(tasks, &master.Task{ID: want.TaskId.GetValue(), Framework: "f", Agent: "a", State: *want.State, Encoded: info, Resources: r})
	}
	for b := range EncodedTasks(slices.Values(tasks)) {
		want.Resources, tasks = wire.ToMesos(tasks[0].Resources, refined), tasks[1:]
		if got := decodeTask(b); !proto.Equal(got, want) {
			t.Errorf("got  %v\nwant %v", got, want)
		}
	}
	if len(tasks) > 0 {
		t.Errorf("%d tasks are missing", len(tasks))
	}
}
