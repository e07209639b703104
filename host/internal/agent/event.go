package agent

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// ConnID identifies a connection to a master. It's never reused.
type ConnID string

// Event is something that happened and that an Agent has to handle. Only the types below implement it.
type Event interface{ event() }

// Started is the first event of every Agent, and comes only once. Its effects finish the recovery: they signal or
// destroy the containers that were found, and record what happened to their tasks.
type Started struct{}

// MasterConnected reports a new connection to the leading master, which has answered Hello.
type MasterConnected struct {
	Conn ConnID
	// Epoch is the master's term of leadership, as sent with Welcome.
	Epoch uint64
	// Address is the address that the agent dialed.
	Address string
	// Local is the agent's own end of the connection. It's the zero value for a Unix socket.
	Local netip.Addr
	// Welcome belongs to the Agent and must not be changed.
	Welcome *linkv1.Welcome
}

// MasterMessage is a message from the master, other than Welcome. It carries the epoch in which it was sent.
type MasterMessage struct {
	Conn ConnID
	// Msg belongs to the Agent and must not be changed.
	Msg *linkv1.ToAgent
}

// MasterGone reports that a connection has ended, whichever side closed it.
type MasterGone struct{ Conn ConnID }

// ContainerEvent reports what happened to a container.
type ContainerEvent struct{ Event containerizer.Event }

// TimerFired reports that the time of a SetTimer is over.
type TimerFired struct{ ID TimerID }

// Synced answers a Sync: the change is on disk, unless Full is set.
type Synced struct {
	ID uint64
	// Full means that nothing was stored because the disk is full. That can only happen with SaveOperations.
	Full bool
}

// Authorized answers an Authorize.
type Authorized struct {
	// Container is the one from the Authorize effect.
	Container string
	// Denied is the reason why the task may not run, or empty if it may.
	Denied string
	// Refused are those of the question's Trusts that are denied. If that's all of them, Denied is set.
	Refused runas.Trusts
	// Unavailable is set if there was no decision within the launch timeout. It says why, and names the plugin.
	Unavailable string
}

// SandboxRemoved answers a RemoveSandbox.
type SandboxRemoved struct {
	Directory string
	// Err says what went wrong, or is empty. It's no error if the directory was already gone.
	Err string
}

// Shutdown ends the agent at an operator's request. The agent kills its tasks, gives up its id, unregisters from the
// master, and exits.
type Shutdown struct{ Reason string }

// RefusalChanged reports that the machine can't launch tasks, or, with a zero Refusal, that it can again.
type RefusalChanged struct{ Refusal }

// HoldChanged says why the master must not offer the agent, or, without a reason, that it may again. Launches still succeed.
type HoldChanged struct{ Reason string }

// ResourcesChanged reports that the agent has more or fewer resources than before, for example because a GPU has failed.
type ResourcesChanged struct {
	// Total is everything that the agent has now.
	Total resource.Resources
}

func (RefusalChanged) event()   {}
func (HoldChanged) event()      {}
func (ResourcesChanged) event() {}
func (Started) event()          {}
func (MasterConnected) event()  {}
func (MasterMessage) event()    {}
func (MasterGone) event()       {}
func (ContainerEvent) event()   {}
func (TimerFired) event()       {}
func (Synced) event()           {}
func (Authorized) event()       {}
func (SandboxRemoved) event()   {}
func (Shutdown) event()         {}

// EventName returns the name of an event in metrics. Messages from the master and timers are named by their kind.
func EventName(ev Event) string {
	name := ""
	switch ev := ev.(type) {
	case TimerFired:
		return ev.ID.Kind.String() + "_timer"
	case MasterMessage:
		name = strings.TrimPrefix(fmt.Sprintf("%T", ev.Msg.GetBody()), "*linkv1.ToAgent_")
	default:
		name = strings.TrimPrefix(fmt.Sprintf("%T", ev), "agent.")
	}
	return strings.ToLower(name)
}
