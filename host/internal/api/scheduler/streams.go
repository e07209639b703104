package scheduler

import (
	"sync"

	"github.com/mezzo-cluster/mezzo/host/internal/api/stream"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// Streams holds the open event streams of all frameworks. The state machine's events reach the frameworks through it.
// All methods are safe for concurrent use, and none of them blocks.
type Streams struct {
	limit stream.Limit
	// lost is called for a stream that ended before the state machine named its framework.
	lost func(framework string, id master.StreamID)
	// counts counts the calls and events of each framework.
	counts *counter

	mu   sync.Mutex
	open map[master.StreamID]*subscription
	// pools limit the waiting events of each principal's frameworks.
	pools map[string]*stream.Pool
}

// maxUnread limits the events that wait for the frameworks of one principal together, in bytes.
const maxUnread = 16 << 20

// subscription is the stream of one SUBSCRIBE.
type subscription struct {
	events *stream.Stream
	// framework is empty until the state machine sends the first event.
	framework string
	// gone is set if the client disconnected before the first event.
	gone bool
	// replied is called with the first event, or when the stream ends without one. It may be called again.
	replied func()
}

// NewStreams returns Streams with none open. If a client disconnects before the state machine has answered its
// SUBSCRIBE, lost is called in a new goroutine once the framework is known.
func NewStreams(limit stream.Limit, lost func(framework string, id master.StreamID)) *Streams {
	return &Streams{limit: limit, lost: lost, counts: newCounter(), open: map[master.StreamID]*subscription{}, pools: map[string]*stream.Pool{}}
}

// begin opens a stream for a principal, whose name may be empty. The caller must call leave when it has served the
// stream.
func (s *Streams) begin(id master.StreamID, principal string) *stream.Stream {
	s.mu.Lock()
	defer s.mu.Unlock()
	pool := s.pools[principal]
	if pool == nil {
		pool = stream.NewPool(maxUnread)
		s.pools[principal] = pool
	}
	pool.Join()
	events := stream.New(s.limit, pool)
	s.open[id] = &subscription{events: events, replied: func() {}}
	return events
}

// expect calls replied once the state machine has answered the SUBSCRIBE of a stream, or never will.
func (s *Streams) expect(id master.StreamID, replied func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if sub, ok := s.open[id]; ok {
		sub.replied = replied
	} else {
		replied()
	}
}

// leave removes a stream from its principal's pool.
func (s *Streams) leave(principal string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pools[principal].Leave() {
		delete(s.pools, principal)
	}
}

// end removes a stream and returns its framework. If the framework isn't known yet, end returns "", and the stream
// stays until the state machine names the framework.
func (s *Streams) end(id master.StreamID) (framework string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sub, ok := s.open[id]
	if !ok {
		return ""
	}
	if sub.framework == "" {
		sub.gone = true
		return ""
	}
	delete(s.open, id)
	return sub.framework
}

// forget removes a stream that the state machine doesn't know about.
func (s *Streams) forget(id master.StreamID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if sub, ok := s.open[id]; ok {
		delete(s.open, id)
		sub.replied()
	}
}

// Send queues an event for a framework's stream. It drops the event if the stream is no longer open: the state machine
// knows this already, or will soon. If mayLose is set, it also drops the event once half of the queue is full.
func (s *Streams) Send(framework string, id master.StreamID, event *scheduler.Event, mayLose bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sub, ok := s.open[id]
	if !ok {
		return
	}
	sub.framework = framework
	sub.replied()
	if sub.gone {
		delete(s.open, id)
		if framework != "" { // empty if the subscription was refused
			go s.lost(framework, id)
		}
		return
	}
	send := sub.events.Send
	if mayLose || losable(event) {
		send = sub.events.SendLosable
	}
	if send(event) && framework != "" {
		s.counts.event(framework, event)
	}
}

// losable reports whether an event comes from an agent and may get lost: news from executors, and status updates that the agent
// repeats until they are acknowledged. A single agent could send any number of them.
func losable(e *scheduler.Event) bool {
	return e.GetMessage() != nil || e.GetFailure().GetExecutorId() != nil || len(e.GetUpdate().GetStatus().GetUuid()) > 0
}

// Close ends a stream after the events that were sent to it.
func (s *Streams) Close(id master.StreamID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if sub, ok := s.open[id]; ok {
		delete(s.open, id)
		sub.replied()
		sub.events.Close()
	}
}

// CloseAll ends all streams, for example when this master is no longer the leader.
func (s *Streams) CloseAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, sub := range s.open {
		delete(s.open, id)
		sub.replied()
		sub.events.Close()
	}
}

// Len returns the number of open streams.
func (s *Streams) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.open)
}
