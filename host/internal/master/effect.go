package master

import (
	"log/slog"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// Effect is an output of the state machine: something that the caller must do. Effects are carried out in
// order, after publishing the state that they follow from. Only the types in this package implement it.
type Effect interface{ effect() }

// SendScheduler sends an event on a framework's stream. If the stream has closed, the event is dropped;
// StreamClosed tells the master about it.
type SendScheduler struct {
	Framework string
	Stream    StreamID
	// Event is never modified. Several effects may share it.
	Event *scheduler.Event
	// Losable says that the event may get lost if the framework reads slowly. Otherwise, its stream would end.
	Losable bool
}

// CloseStream closes a scheduler's stream after sending everything that came before.
type CloseStream struct{ Stream StreamID }

// SendAgent sends a message to an agent. If the connection has closed, the message is dropped; AgentGone tells
// the master about it.
type SendAgent struct {
	Conn ConnID
	// Msg belongs to whoever carries out the effect, and so do its RunTasks and its UpdateFramework. Nothing else that it points to may be
	// modified.
	Msg *linkv1.ToAgent
}

// CloseAgent closes an agent's connection after sending everything that came before.
type CloseAgent struct{ Conn ConnID }

// Commit changes the registry. The answer is Committed or EpochEnded.
type Commit struct {
	ID uint64
	Op registry.Op
}

// CloseAll closes the streams of all schedulers and the connections of all agents.
type CloseAll struct{}

// TimerKind says what a timer is for.
type TimerKind uint8

// The kinds of timers, and what their keys are.
const (
	// TimerHeartbeat sends a heartbeat to a framework. Key: the framework's id.
	TimerHeartbeat TimerKind = iota + 1
	// TimerFailover removes a framework that stayed disconnected for its failover_timeout. Key: the framework's id.
	TimerFailover
	// TimerPing pings an agent. Key: the agent's id.
	TimerPing
	// TimerReregister marks an agent unreachable that stayed disconnected too long. Key: the agent's id.
	TimerReregister
	// TimerOffer takes back an offer that has expired. Key: the offer's id.
	TimerOffer
	// TimerRecovery marks the agents unreachable that are in the registry but haven't reregistered with this
	// master. No key.
	TimerRecovery
	// TimerWork continues work that was too much for one step. No key.
	TimerWork
	// TimerRegistry removes old entries from the registry. No key.
	TimerRegistry
	// TimerRemoval marks the next agent unreachable that waits because of the rate limit. No key.
	TimerRemoval
	// TimerDrain looks whether a drain is done. Key: the agent's id.
	TimerDrain
	// TimerInverse sends and rescinds inverse offers. No key.
	TimerInverse
	// TimerHistory forgets completed tasks for which a principal no longer has room. Key: the principal.
	TimerHistory
	// TimerTakeBack ends the borrowing tasks of a notice. Key: the notice's key.
	TimerTakeBack
)

// timerKinds says what each kind of timer does.
var timerKinds = [...]struct {
	name string
	// subject returns what the key identifies.
	subject func(key string) subject
	fire    func(m *Master, key string)
}{
	TimerHeartbeat:  {"heartbeat", frameworkSubject, (*Master).heartbeatTimer},
	TimerFailover:   {"failover", frameworkSubject, (*Master).failoverTimer},
	TimerPing:       {"ping", agentSubject, (*Master).pingTimer},
	TimerReregister: {"reregister", agentSubject, (*Master).reregisterTimer},
	TimerOffer:      {"offer", noSubject, (*Master).offerTimer},
	TimerRecovery:   {"recovery", noSubject, (*Master).recoveryTimer},
	TimerWork:       {"work", noSubject, (*Master).workTimer},
	TimerRegistry:   {"registry", noSubject, (*Master).registryTimer},
	TimerRemoval:    {"removal", noSubject, (*Master).removalTimer},
	TimerDrain:      {"drain", agentSubject, (*Master).drainTimer},
	TimerInverse:    {"inverse_offers", noSubject, (*Master).inverseTimer},
	TimerHistory:    {"history", noSubject, (*Master).historyTimer},
	TimerTakeBack:   {"take_back", noSubject, (*Master).takeBackTimer},
}

// String returns the kind's name in metrics.
func (k TimerKind) String() string { return timerKinds[k].name }

// TimerID identifies a timer. Setting a timer again replaces it.
type TimerID struct {
	Kind TimerKind
	Key  string
}

// SetTimer requests a TimerFired event after a duration, measured by the monotonic clock.
type SetTimer struct {
	ID    TimerID
	After time.Duration
}

// CancelTimer cancels a SetTimer. A TimerFired that arrives anyway does no harm.
type CancelTimer struct{ ID TimerID }

// ReplyCode is the outcome of a request.
type ReplyCode uint8

// The outcomes of a request.
const (
	// ReplyOK means that the request has been carried out, or has begun if it has no result.
	ReplyOK ReplyCode = iota
	// ReplyInvalid means that the request is invalid. The message says why.
	ReplyInvalid
	// ReplyForbidden means that the authorizer, or the framework's state, doesn't allow the request.
	ReplyForbidden
	// ReplyNotFound means that the framework, task or agent doesn't exist.
	ReplyNotFound
	// ReplyConflict means that the framework has been removed or has subscribed again in the meantime.
	ReplyConflict
	// ReplyUnavailable means that this master is no longer the leader.
	ReplyUnavailable
)

// Reply answers the caller who sent an event with this ReplyID.
type Reply struct {
	ID      ReplyID
	Code    ReplyCode
	Message string
}

// Log writes a constant message with attributes to the log.
type Log struct {
	Level slog.Level
	Msg   string
	Attrs []slog.Attr
}

func (SendScheduler) effect() {}
func (CloseStream) effect()   {}
func (SendAgent) effect()     {}
func (CloseAgent) effect()    {}
func (CloseAll) effect()      {}
func (Commit) effect()        {}
func (SetTimer) effect()      {}
func (CancelTimer) effect()   {}
func (Reply) effect()         {}
func (Log) effect()           {}
