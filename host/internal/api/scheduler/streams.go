package scheduler

import (
	"hash/maphash"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/internal/api/stream"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// Streams holds the open event streams of all frameworks. The state machine's events reach the frameworks through it.
// All methods are safe for concurrent use, and none of them blocks.
type Streams struct {
	counts *counter
	seed   maphash.Seed

	mu   sync.Mutex
	open map[master.StreamID]*subscription
}

// subscription is the stream of one SUBSCRIBE.
type subscription struct {
	events *stream.Stream
	pages  *reconciler
	// framework is empty until the state machine sends the first event. It stays empty if the subscription is refused.
	framework string
	// answered is closed when the first event is sent, or when the stream ends without any event.
	answered chan struct{}
	answer   func()
}

// NewStreams returns an empty set of streams.
func NewStreams() *Streams {
	return &Streams{counts: newCounter(), seed: maphash.MakeSeed(), open: map[master.StreamID]*subscription{}}
}

// begin adds a stream. The stream stays open until the caller calls end or the state machine closes it.
func (s *Streams) begin(id master.StreamID, events *stream.Stream, pages *reconciler) *subscription {
	sub := &subscription{events: events, pages: pages, answered: make(chan struct{})}
	sub.answer = sync.OnceFunc(func() { close(sub.answered) })
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open[id] = sub
	return sub
}

func (s *Streams) reconciler(id master.StreamID) *reconciler {
	s.mu.Lock()
	defer s.mu.Unlock()
	if sub, ok := s.open[id]; ok {
		return sub.pages
	}
	return nil
}

// end removes a stream and returns its framework. It returns "" if the state machine has closed the stream or hasn't accepted it.
func (s *Streams) end(id master.StreamID) (framework string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sub, ok := s.open[id]
	if !ok {
		return ""
	}
	delete(s.open, id)
	return sub.framework
}

// Send queues an event for a framework's stream. It silently drops events for a closed stream, because the state machine finds
// out about the closed stream anyway. With mayLose, it may also drop an event for an open stream; see stream.Stream.SendLosable.
func (s *Streams) Send(framework string, id master.StreamID, event *scheduler.Event, mayLose bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sub, ok := s.open[id]
	if !ok {
		return
	}
	sub.framework = framework
	sub.answer()
	if s.queue(sub.events, event, mayLose) && framework != "" {
		s.counts.event(framework, event)
	}
}

// queue adds an event to a stream. Executor messages, executor failures and status updates may be dropped, because a single
// agent can send any number of them. Dropping an update is safe, because the agent resends it until it's acknowledged.
func (s *Streams) queue(events *stream.Stream, e *scheduler.Event, mayLose bool) bool {
	switch status := e.GetUpdate().GetStatus(); {
	case len(status.GetUuid()) > 0:
		return events.SendOnce(e, maphash.Bytes(s.seed, status.GetUuid())^maphash.String(s.seed, status.GetTaskId().GetValue()))
	case mayLose, e.GetMessage() != nil, e.GetFailure().GetExecutorId() != nil:
		return events.SendLosable(e)
	}
	return events.Send(e)
}

// Close ends a stream once its queued events have been sent.
func (s *Streams) Close(id master.StreamID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if sub, ok := s.open[id]; ok {
		delete(s.open, id)
		sub.answer()
		sub.events.Close()
	}
}

// CloseAll ends all streams, for example when this master is no longer the leader.
func (s *Streams) CloseAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, sub := range s.open {
		delete(s.open, id)
		sub.answer()
		sub.events.Close()
	}
}

// Len returns the number of open streams.
func (s *Streams) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.open)
}
