package client

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// briefAndWhole returns lists of the same n tasks without details, and with them.
func briefAndWhole(n int) (brief, whole *master.Response_GetTasks) {
	var short, long []*mesos.Task
	for i := range n {
		id, running := fmt.Sprint(i), mesos.TaskState_TASK_RUNNING.Enum()
		task := &mesos.Task{
			Name: &id, TaskId: &mesos.TaskID{Value: &id}, FrameworkId: &mesos.FrameworkID{Value: &id}, AgentId: &mesos.AgentID{Value: &id},
			State: running, User: &id, Statuses: []*mesos.TaskStatus{{
				TaskId: &mesos.TaskID{Value: &id}, State: running, Message: &id, Timestamp: new(1.5),
				ContainerStatus: &mesos.ContainerStatus{ContainerId: &mesos.ContainerID{Value: &id}},
			}},
		}
		short, task = append(short, task), proto.CloneOf(task)
		labels, s := &mesos.Labels{Labels: []*mesos.Label{{Key: &id}}}, task.GetStatuses()[0]
		task.Labels, task.HealthCheck = labels, &mesos.HealthCheck{}
		task.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum()}
		task.Discovery = &mesos.DiscoveryInfo{Visibility: mesos.DiscoveryInfo_CLUSTER.Enum()}
		s.Labels, s.Limitation, s.ContainerStatus.NetworkInfos = labels, &mesos.TaskResourceLimitation{}, []*mesos.NetworkInfo{{}}
		long = append(long, task)
	}
	lists := func(all []*mesos.Task) *master.Response_GetTasks {
		return &master.Response_GetTasks{Tasks: all[:n-2], UnreachableTasks: all[n-2 : n-1], CompletedTasks: all[n-1:]}
	}
	return lists(short), lists(long)
}

// answeredWith returns a client of a master that responds to everything with the same body.
func answeredWith(t *testing.T, body []byte) *Client {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(body) }))
	t.Cleanup(s.Close)
	masters, _ := leader.New(leader.Config{Masters: []string{s.URL}})
	return &Client{Client: masters}
}

func TestListsOfTasksHaveNoDetails(t *testing.T) {
	t.Parallel()
	brief, whole := briefAndWhole(5000)
	data, _ := proto.Marshal(&master.Response{GetTasks: whole})
	got, err := answeredWith(t, data).Tasks(t.Context())
	if err != nil || !proto.Equal(&master.Response_GetTasks{Tasks: got.Active, UnreachableTasks: got.Unreachable, CompletedTasks: got.Completed}, brief) {
		t.Errorf("got other tasks, with the error %v", err)
	}
	data, _ = proto.Marshal(whole)
	if _, err := decodeTasks(data[:len(data)-1]); err == nil {
		t.Error("decoded half a task")
	}
}

func TestSnapshotsHaveDetailsOnlyOnRequest(t *testing.T) {
	t.Parallel()
	brief, whole := briefAndWhole(3)
	state := &master.Response_GetState{GetTasks: whole, GetExecutors: &master.Response_GetExecutors{}, GetAgents: &master.Response_GetAgents{}}
	data, _ := proto.Marshal(&master.Event{Type: master.Event_SUBSCRIBED.Enum(), Subscribed: &master.Event_Subscribed{GetState: state}})
	c := answeredWith(t, slices.Concat(fmt.Appendf(nil, "%d\n", len(data)), data))
	for of, want := range map[Stream]*master.Response_GetState{{Whole: true}: state, {}: {GetTasks: brief, GetAgents: state.GetGetAgents()}} {
		var got *master.Response_GetState
		_ = c.events(t.Context(), of, func(e *master.Event) error {
			got = e.GetSubscribed().GetGetState()
			return nil
		})
		if !proto.Equal(got, want) {
			t.Errorf("%+v: got %v, want %v", of, got, want)
		}
	}
}
