package effect

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// MasterPorts connects a master's effects to the outside: real I/O in the daemon, simulated I/O in the simulator.
// Methods must return quickly. Work that takes longer continues in the background and reports its result as an event.
type MasterPorts struct {
	Schedulers Schedulers
	Agents     Agents
	Registry   Registry
	Allocator  Allocator
	Timers     MasterTimers
	Replies    Replies
	Log        *slog.Logger
}

// Schedulers has the open event streams of frameworks.
type Schedulers interface {
	// Send queues an event on a stream. If the stream is closed, the event is dropped. framework is empty if the
	// subscription was rejected. If losable is set, the event is dropped rather than the stream when too many events wait.
	Send(framework string, stream master.StreamID, event *scheduler.Event, losable bool)
	// Close closes a stream after sending the queued events. CloseAll closes all streams.
	Close(stream master.StreamID)
	CloseAll()
}

// Agents has the open connections to agents.
type Agents interface {
	// Send queues a message on a connection. If the connection is closed, the message is dropped. The caller must not
	// use the message afterwards.
	Send(conn master.ConnID, msg *linkv1.ToAgent)
	// Close closes a connection after sending the queued messages. CloseAll closes all connections.
	Close(conn master.ConnID)
	CloseAll()
}

// Registry keeps state that must survive the master.
type Registry interface {
	// Commit starts a change. When it is committed, master.Committed{ID: id} follows; otherwise master.EpochEnded.
	// Changes are committed in the order of the calls.
	Commit(id uint64, op registry.Op)
}

// Allocator sends messages to the allocator. While there is none, it drops them.
type Allocator interface {
	Update(seq uint64, update allocator.Update)
	Answer(generation uint64, answers []allocator.Answer)
}

// MasterTimers sends master.TimerFired events.
type MasterTimers interface {
	Set(id master.TimerID, after time.Duration)
	Cancel(id master.TimerID)
}

// Replies delivers replies to the callers that wait for them.
type Replies interface{ Reply(r master.Reply) }

// MasterExecutor carries out a master's effects, in order.
type MasterExecutor struct{ ports MasterPorts }

// NewMasterExecutor returns an executor that uses ports.
func NewMasterExecutor(ports MasterPorts) *MasterExecutor { return &MasterExecutor{ports: ports} }

// Run carries out the effects of one or more steps. It returns an error only for an unknown effect.
func (x *MasterExecutor) Run(ctx context.Context, effects []master.Effect) error {
	p := &x.ports
	for _, effect := range effects {
		switch e := effect.(type) {
		case master.SendScheduler:
			p.Schedulers.Send(e.Framework, e.Stream, e.Event, e.Losable)
		case master.CloseStream:
			p.Schedulers.Close(e.Stream)
		case master.SendAgent:
			p.Agents.Send(e.Conn, e.Msg)
		case master.CloseAgent:
			p.Agents.Close(e.Conn)
		case master.CloseAll:
			p.Schedulers.CloseAll()
			p.Agents.CloseAll()
		case master.Commit:
			p.Registry.Commit(e.ID, e.Op)
		case master.AllocatorUpdate:
			p.Allocator.Update(e.Seq, e.Update)
		case master.AllocatorAnswer:
			p.Allocator.Answer(e.Generation, e.Answers)
		case master.SetTimer:
			p.Timers.Set(e.ID, e.After)
		case master.CancelTimer:
			p.Timers.Cancel(e.ID)
		case master.Reply:
			p.Replies.Reply(e)
		case master.Log:
			p.Log.LogAttrs(ctx, e.Level, e.Msg, e.Attrs...)
		default:
			return fmt.Errorf("unknown effect %T", e)
		}
	}
	return nil
}
