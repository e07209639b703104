package framework

import (
	"context"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

func TestOnlySoManyMessagesWait(t *testing.T) {
	t.Parallel()
	f, got := New(nil, Config{}), map[scheduler.Event_Type]int{}
	f.handlers.Event = func(e *scheduler.Event) { got[e.GetType()]++ }
	ended, end := context.WithCancel(t.Context())
	end()
	message := &scheduler.Event{Type: scheduler.Event_MESSAGE.Enum(), Message: &scheduler.Event_Message{Data: make([]byte, 1<<20)}}
	for round := 1; round <= 2; round++ { // there is room again after the handler has caught up
		for range 100 {
			f.enqueue(message)
			f.enqueue(&scheduler.Event{Type: scheduler.Event_FAILURE.Enum()})
		}
		f.dispatch(t.Context(), ended)
		if got[scheduler.Event_MESSAGE] != 16*round || got[scheduler.Event_FAILURE] != 100*round {
			t.Errorf("round %d: the handler got %v", round, got)
		}
	}
}

// After a failover, the master forwards updates from any agent until the task's own agent reconnects. The client must ignore the wrong ones.
func TestOnlyItsAgentSpeaksForTask(t *testing.T) {
	t.Parallel()
	for _, explicit := range []bool{false, true} {
		f, heard := New(nil, Config{ExplicitAcknowledgements: explicit}), ""
		f.handlers.Update = func(s *mesos.TaskStatus) { heard += s.GetTaskId().GetValue() + "@" + s.GetAgentId().GetValue() + " " }
		launched := Task("launched", "true", 1, 32)
		launched.AgentId = agentID("own")
		f.Accept(nil, 0, Launch(launched))
		f.Track("stored", "own")
		f.Track("anywhere", "")
		for _, task := range []string{"launched", "stored", "anywhere"} {
			for _, agent := range []string{"liar", "own"} {
				f.handle(&scheduler.Event{Type: scheduler.Event_UPDATE.Enum(), Update: &scheduler.Event_Update{Status: &mesos.TaskStatus{
					TaskId: &mesos.TaskID{Value: &task}, AgentId: agentID(agent), State: mesos.TaskState_TASK_RUNNING.Enum(), Uuid: make([]byte, 16),
				}}})
			}
		}
		if want := "launched@own stored@own anywhere@liar anywhere@own "; heard != want {
			t.Errorf("explicit acknowledgements %t: the handler heard %q, want %q", explicit, heard, want)
		}
	}
}

// Large updates are dropped while the handlers are behind, but only if an agent will repeat them.
func TestOnlySoManyLargeUpdatesWait(t *testing.T) {
	t.Parallel()
	f := New(nil, Config{})
	update := func(size int, uuid string) {
		status := &mesos.TaskStatus{Data: make([]byte, size), Uuid: []byte(uuid)}
		f.enqueue(&scheduler.Event{Type: scheduler.Event_UPDATE.Enum(), Update: &scheduler.Event_Update{Status: status}})
	}
	for range 20 {
		update(maxUnread/8, "id")
	}
	if n := len(f.inbox.all()); n != 8 {
		t.Fatalf("%d large updates wait, want 8", n)
	}
	update(smallUpdate/2, "id")
	update(maxUnread/8, "")
	if n := len(f.inbox.all()); n != 10 {
		t.Errorf("%d updates are waiting, want 10: small updates and those without a UUID must be kept", n)
	}
}

// An empty list item takes only 2 bytes in protobuf, but more than 100 bytes in memory.
func TestUpdatesWithManyPartsAreLarge(t *testing.T) {
	t.Parallel()
	f, status := New(nil, Config{}), &mesos.TaskStatus{Uuid: []byte("id"), ContainerStatus: &mesos.ContainerStatus{}}
	const parts = 1000
	for range parts {
		status.ContainerStatus.NetworkInfos = append(status.ContainerStatus.NetworkInfos, &mesos.NetworkInfo{})
	}
	for range 500 {
		f.enqueue(&scheduler.Event{Type: scheduler.Event_UPDATE.Enum(), Update: &scheduler.Event_Update{Status: status}})
	}
	if n, most := len(f.inbox.all()), maxUnread/(100*parts); n > most {
		t.Errorf("%d updates wait, want at most %d", n, most)
	}
}
