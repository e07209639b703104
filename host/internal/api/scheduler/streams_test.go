package scheduler

import (
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/stream"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

func TestEventsForClosedStreamsAreDropped(t *testing.T) {
	t.Parallel()
	s := NewStreams()
	s.Send("f1", "nope", &scheduler.Event{}, false)
	s.Close("nope")
	events := stream.Open(t.Context())
	s.begin("s1", events, nil)
	s.Close("s1")
	if events.Send(&scheduler.Event{}) || s.Len() != 0 {
		t.Errorf("a closed stream accepted an event, or %d streams are open", s.Len())
	}
}

// A SUBSCRIBE waits for the answered channel even if its client hangs up, so that channel must be closed in every case.
func TestEverySubscriptionIsAnswered(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*Streams){
		"first event":          func(s *Streams) { s.Send("f1", "s1", &scheduler.Event{}, false) },
		"closed":               func(s *Streams) { s.Close("s1") },
		"no longer the leader": func(s *Streams) { s.CloseAll() },
		"refused":              func(s *Streams) { s.Send("", "s1", &scheduler.Event{}, false); s.Close("s1") },
	} {
		s := NewStreams()
		sub := s.begin("s1", stream.Open(t.Context()), nil)
		end(s)
		select {
		case <-sub.answered:
		default:
			t.Errorf("%s: not answered", name)
		}
	}
}

// A framework that is behind gets each update only once, no matter how often agents resend it. Once the framework has read
// an update, it does get the next repeat.
func TestRepeatsDontPileUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		streams, events, out := NewStreams(), stream.Open(t.Context()), httptest.NewRecorder()
		streams.begin("s", events, nil)
		send := func(task, uuid string) {
			streams.Send("f", "s", &scheduler.Event{Type: scheduler.Event_UPDATE.Enum(), Update: &scheduler.Event_Update{Status: &mesos.TaskStatus{
				TaskId: &mesos.TaskID{Value: &task}, State: mesos.TaskState_TASK_RUNNING.Enum(), Uuid: []byte(uuid),
			}}}, false)
		}
		for range 10 {
			send("a", "1")
			send("a", "2")
			send("b", "1")
		}
		go func() { _ = events.Drain(t.Context(), out, endpoint.JSON) }()
		synctest.Wait()
		if n := strings.Count(out.Body.String(), "TASK_RUNNING"); n != 3 {
			t.Errorf("got %d updates, want 3", n)
		}
		send("a", "1")
		streams.Close("s")
		synctest.Wait()
		if n := strings.Count(out.Body.String(), "TASK_RUNNING"); n != 4 {
			t.Errorf("got %d updates after another repeat, want 4", n)
		}
	})
}
