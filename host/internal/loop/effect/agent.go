package effect

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
)

var _ Lagging = (*agent.Agent)(nil)

// AgentPorts connects an agent's effects to the outside: real I/O in the daemon, simulated I/O in the simulator.
// Methods must return quickly. Work that takes longer continues in the background and reports its result as an event.
// The only method that may block is RunStore.Append, which writes without syncing.
type AgentPorts struct {
	Master     MasterLink
	Runs       RunStore
	Durable    DurableStore
	Containers Containers
	Executors  Executors
	Resizer    Resizer
	// Providers queues an event for a resource provider.
	Providers func(agent.SendProvider)
	// Post queues an event for the agent.
	Post      func(agent.Event)
	Sandboxes Sandboxes
	Timers    AgentTimers
	// Authorizer may be nil if the agent doesn't authorize tasks.
	Authorizer TaskAuthorizer
	Process    Process
	Log        *slog.Logger
}

// MasterLink is the connection to the leader.
type MasterLink interface {
	// Send queues a message on a connection. If the connection is closed, the message is dropped.
	Send(conn agent.ConnID, msg *linkv1.ToMaster)
	// Redial closes a connection and opens a new one.
	Redial(conn agent.ConnID)
}

// RunStore keeps state that must survive the agent's process.
type RunStore interface {
	// Append atomically writes the operations. When it returns, they survive the death of this process.
	Append(ops ...record.Op) error
}

// DurableStore keeps state that must survive a crash of the machine.
type DurableStore interface {
	// Sync starts a change. When it is on disk, agent.Synced{ID: id} follows. If it fails for any reason except a full disk, the process ends.
	Sync(id uint64, op agent.Durable)
}

// Containers has the methods of a containerizer that effects need.
type Containers interface {
	Launch(ctx context.Context, spec containerizer.Spec) error
	Kill(ctx context.Context, id string, signal syscall.Signal) error
	Stop(ctx context.Context, id string, told bool) error
	Destroy(ctx context.Context, id string)
	Probe(ctx context.Context, id string, p containerizer.Probe)
}

// Executors are the calls and event streams of custom executors. Unknown ids are ignored.
type Executors interface {
	Answer(id agent.CallID, answer agent.Answer)
	Send(stream agent.CallID, e *executorv1.Event)
	Close(stream agent.CallID)
}

// Resizer changes the size of containers.
type Resizer interface {
	// Resize starts the change. agent.Resized follows.
	Resize(r agent.Resize)
	// Hurry makes a container's Resize stop waiting for persistent volumes, if it's still under way.
	Hurry(container string)
}

// Sandboxes deletes sandboxes.
type Sandboxes interface {
	// Remove starts deleting a principal's directory. agent.SandboxRemoved follows.
	Remove(principal, directory string)
}

// AgentTimers sends agent.TimerFired events.
type AgentTimers interface {
	Set(id agent.TimerID, after time.Duration)
	Cancel(id agent.TimerID)
}

// TaskAuthorizer checks whether tasks may run.
type TaskAuthorizer interface {
	// Authorize starts a check. agent.Authorized follows within the launch timeout.
	Authorize(q agent.Authorize)
}

// Process is the agent's own process.
type Process interface {
	// Exit makes the process end soon. More effects may follow.
	Exit(e agent.Exit)
}

// AgentExecutor carries out an agent's effects, in order.
type AgentExecutor struct{ ports AgentPorts }

// NewAgentExecutor returns an executor that uses ports.
func NewAgentExecutor(ports AgentPorts) *AgentExecutor { return &AgentExecutor{ports: ports} }

// Run carries out the effects of one step. It stops at the first error. The agent must not be stepped after an error,
// because it assumes that its state was written. Containers keep running.
func (x *AgentExecutor) Run(ctx context.Context, effects []agent.Effect) error {
	for _, e := range effects {
		if err := x.do(ctx, e); err != nil {
			return err
		}
	}
	return nil
}

func (x *AgentExecutor) do(ctx context.Context, effect agent.Effect) error {
	p := &x.ports
	switch e := effect.(type) {
	case agent.SendMaster:
		p.Master.Send(e.Conn, e.Msg)
	case agent.Reconnect:
		p.Master.Redial(e.Conn)
	case agent.Append:
		if err := p.Runs.Append(e.Ops...); err != nil {
			return fmt.Errorf("write to the run store: %w", err)
		}
	case agent.Sync:
		p.Durable.Sync(e.ID, e.Op)
	case agent.Authorize:
		p.Authorizer.Authorize(e)
	case agent.Launch:
		x.launch(ctx, e.Spec)
	case agent.SendProvider:
		p.Providers(e)
	case agent.Resize:
		p.Resizer.Resize(e)
	case agent.HurryResize:
		p.Resizer.Hurry(e.Container)
	case agent.AnswerExecutor:
		p.Executors.Answer(e.ID, e.Answer)
	case agent.SendExecutor:
		p.Executors.Send(e.Stream, e.Event)
	case agent.CloseExecutor:
		p.Executors.Close(e.Stream)
	case agent.Kill:
		if err := p.Containers.Kill(ctx, e.Container, e.Signal); err != nil {
			// The container has ended; an event reports it.
			p.Log.Debug("signal not delivered", "container", e.Container, "signal", e.Signal.String(), "error", err)
		}
	case agent.Stop:
		if err := p.Containers.Stop(ctx, e.Container, e.Told); err != nil {
			p.Log.Debug("container not stopped", "container", e.Container, "error", err)
		}
	case agent.Destroy:
		p.Containers.Destroy(ctx, e.Container)
	case agent.Probe:
		p.Containers.Probe(ctx, e.Container, e.Probe)
	case agent.SetTimer:
		p.Timers.Set(e.ID, e.After)
	case agent.CancelTimer:
		p.Timers.Cancel(e.ID)
	case agent.RemoveSandbox:
		p.Sandboxes.Remove(e.Principal, e.Directory)
	case agent.Exit:
		p.Process.Exit(e)
	case agent.Log:
		p.Log.LogAttrs(ctx, e.Level, e.Msg, e.Attrs...)
	default:
		return fmt.Errorf("unknown effect %T", e)
	}
	return nil
}

func (x *AgentExecutor) launch(ctx context.Context, spec containerizer.Spec) {
	switch err := x.ports.Containers.Launch(ctx, spec); {
	case errors.Is(err, containerizer.ErrUnknownContainer), errors.Is(err, containerizer.ErrTooMany): // its parent has ended, or there is no room
		x.ports.Post(agent.ContainerEvent{Event: containerizer.Failed{ID: spec.ID, Message: err.Error()}})
	case err != nil:
		x.ports.Log.Error("container not launched", "error", err)
	}
}
