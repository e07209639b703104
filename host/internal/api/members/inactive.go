package members

import (
	"context"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
)

const inactivePath = "/inactive-agents"

// inactiveAgent is an agent that is missing, or that an operator has taken out of service.
type inactiveAgent struct {
	ID string `json:"id"`
	// Hostname is empty if the agent was marked unreachable by a master running release 0.1.0.
	Hostname string `json:"hostname"`
	State    string `json:"state"`
}

func (m Machines) inactiveAgents(context.Context, auth.Principal) (any, error) {
	state, _ := m.Leading()
	if state == nil {
		return nil, ErrNotLeading
	}
	all := []inactiveAgent{}
	for a := range state.Agents() {
		if why := inactivity(a); why != "" {
			all = append(all, inactiveAgent{a.ID, a.Hostname, why})
		}
	}
	for a := range state.RecoveredAgents() {
		all = append(all, inactiveAgent{a.ID, a.Hostname, "recovering"})
	}
	for id, hostname := range state.UnreachableAgents() {
		all = append(all, inactiveAgent{id, hostname, "unreachable"})
	}
	return all, nil
}

// inactivity returns why a registered agent is inactive, or "" if it's connected and in service.
func inactivity(a *master.Agent) string {
	switch {
	case !a.Connected:
		return "disconnected"
	case a.Deactivation == nil:
		return ""
	case a.Deactivation.Drain == nil:
		return "deactivated"
	case a.Deactivation.Drain.Done:
		return "drained"
	}
	return "draining"
}
