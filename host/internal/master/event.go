package master

import (
	"fmt"
	"strings"
)

// StreamID identifies one subscription of a scheduler. HTTP calls carry this UUID as Mesos-Stream-Id.
type StreamID string

// ConnID identifies one connection of an agent. Whoever accepts connections creates the ids and never reuses one.
type ConnID string

// ReplyID identifies a caller who waits for a Reply. Zero means that nobody does.
type ReplyID uint64

// Event is an input of the state machine. Only the types in this package implement it.
type Event interface {
	// subject returns the framework or agent that the event is about. Events about the same one stay in order.
	subject(m *Master) subject
	handle(m *Master)
}

// EventName returns the name of an event in metrics: the call's type, the agent's message, the timer, or the name of
// the event's type.
func EventName(ev Event) string {
	if ev, special := ev.(interface{ name() string }); special {
		return ev.name()
	}
	return strings.ToLower(strings.TrimPrefix(fmt.Sprintf("%T", ev), "master."))
}

// Started is the first event of a Master. It starts the timers of a new epoch.
type Started struct{}

func (Started) subject(*Master) subject { return subject{} }
func (Started) handle(*Master)          {}

// EpochEnded stops the Master: it closes all streams and connections, and ignores later events. Agents and
// schedulers find the next leader on their own.
type EpochEnded struct{}

func (EpochEnded) subject(*Master) subject { return subject{} }
func (EpochEnded) handle(m *Master) {
	m.emit(CloseAll{})
	m.stopped = true
}
