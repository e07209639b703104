package scheduler

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/api/stream"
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

// A SUBSCRIBE waits for this, even if its client hangs up.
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
