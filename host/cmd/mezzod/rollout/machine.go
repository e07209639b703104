// Package rollout moves the machines of a cluster to a revision of the cluster's file, a few at a time, and puts them back if one
// fails. All progress is in the shared documents, so running a command again continues it.
// Its Driver also takes other commands through the machines, and runs their steps there. Only mezzod's commands import it.
package rollout

import (
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
)

// Machine is a machine that follows the cluster's file.
type Machine struct {
	// ID is the machine's name in assignments. Host is the name that patterns are compared with.
	ID, Host string
	// Daemons are those that answered. Their Settings aren't nil.
	Daemons []fleet.DaemonStatus

	// sharesHost is set if another machine has the same host name.
	sharesHost bool
}

// Daemon returns the machine's daemon of a kind, or nil if it has none.
func (m *Machine) Daemon(kind string) *fleet.DaemonStatus {
	if i := slices.IndexFunc(m.Daemons, func(d fleet.DaemonStatus) bool { return d.Kind == kind }); i >= 0 {
		return &m.Daemons[i]
	}
	return nil
}

// String returns the host name, and the ID if that's needed to tell the machine from others.
func (m *Machine) String() string {
	if m.sharesHost {
		return m.Host + " (" + m.ID + ")"
	}
	return m.Host
}

// Votes reports whether the machine is part of the masters' or the job schedulers' quorum.
func (m *Machine) Votes() bool {
	return m.Daemon(fleet.MasterKind) != nil || m.Daemon(fleet.SchedulerKind) != nil
}

// Leads reports whether the machine's master was the leader when its daemons were read.
func (m *Machine) Leads() bool {
	master := m.Daemon(fleet.MasterKind)
	return master != nil && master.Leader
}

// checkAgents refuses a machine with two agents. One could answer for the other, and hide its failure.
func (m *Machine) checkAgents() error {
	for _, daemon := range m.Daemons {
		if first := m.Daemon(daemon.Kind); first.AgentID != daemon.AgentID {
			return fmt.Errorf("the agents %s and %s both say that they're on %s; stop the wrong one", first.AgentID, daemon.AgentID, m)
		}
	}
	return nil
}

// ListOf names some machines in a message.
func ListOf(machines []*Machine) string {
	var names []string
	for _, m := range machines {
		names = append(names, m.String())
	}
	return cli.SomeOf(names)
}

func idsOf(machines []*Machine) (ids []string) {
	for _, m := range machines {
		ids = append(ids, m.ID)
	}
	return ids
}
