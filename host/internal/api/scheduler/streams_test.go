package scheduler

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/api/stream"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// If a client disconnects before the state machine has named its framework, the state machine must still learn of it.
func TestClientDisconnectsBeforeItsFrameworkIsKnown(t *testing.T) {
	t.Parallel()
	type loss struct {
		framework string
		id        master.StreamID
	}
	lost := make(chan loss, 1)
	s := NewStreams(stream.DefaultLimit(), func(framework string, id master.StreamID) { lost <- loss{framework, id} })
	s.begin("s1", "")
	if framework := s.end("s1"); framework != "" {
		t.Errorf("got framework %q, want none", framework)
	}
	s.Send("f1", "s1", &scheduler.Event{Type: scheduler.Event_SUBSCRIBED.Enum()}, false)
	if got := <-lost; got != (loss{"f1", "s1"}) {
		t.Errorf("got %v, want f1 and s1", got)
	}
	if s.Len() != 0 {
		t.Errorf("%d streams are open, want 0", s.Len())
	}
}

func TestEventsForClosedStreamsAreDropped(t *testing.T) {
	t.Parallel()
	s := NewStreams(stream.DefaultLimit(), func(string, master.StreamID) { t.Error("lost was called for a stream that has no client") })
	s.Send("f1", "nope", &scheduler.Event{}, false)
	s.Close("nope")
	events := s.begin("s1", "")
	s.Close("s1")
	if events.Send(&scheduler.Event{}) {
		t.Error("a closed stream accepted an event")
	}
	s.begin("s2", "")
	s.forget("s2")
	s.begin("s3", "")
	s.CloseAll()
	if s.Len() != 0 {
		t.Errorf("%d streams are open, want 0", s.Len())
	}
}

// The limit on subscriptions in progress relies on this.
func TestEverySubscriptionIsAnsweredOrEnds(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*Streams){
		"first event":               func(s *Streams) { s.Send("f1", "s1", &scheduler.Event{}, false) },
		"first event after the end": func(s *Streams) { s.end("s1"); s.Send("f1", "s1", &scheduler.Event{}, false) },
		"closed":                    func(s *Streams) { s.Close("s1") },
		"no longer the leader":      func(s *Streams) { s.CloseAll() },
		"not sent":                  func(s *Streams) { s.forget("s1") },
		"left and not the leader":   func(s *Streams) { s.end("s1"); s.CloseAll() },
		"refused":                   func(s *Streams) { s.Send("", "s1", &scheduler.Event{}, false); s.Close("s1") },
	} {
		s := NewStreams(stream.DefaultLimit(), func(string, master.StreamID) {})
		s.begin("s1", "")
		replied := false
		s.expect("s1", func() { replied = true })
		if replied {
			t.Errorf("%s: answered too early", name)
		}
		if end(s); !replied {
			t.Errorf("%s: not answered", name)
		}
	}
	replied := false
	NewStreams(stream.DefaultLimit(), nil).expect("s1", func() { replied = true })
	if !replied {
		t.Error("a stream that has ended is not answered")
	}
}
