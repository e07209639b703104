package master

import (
	"log/slog"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
)

// maxRefusalText is how many bytes of an agent's reason the master keeps. A compromised agent could send megabytes.
const maxRefusalText = 512

// Refusal says why the agent refuses new tasks. It's empty if the agent accepts them, or isn't connected.
func (a *Agent) Refusal() string {
	if !a.Connected {
		return ""
	}
	return a.refusal
}

// refusalChanged stops or resumes offering an agent's resources. Operators can still apply operations to the agent, such as
// DESTROY to free disk space. The reason isn't stored in the registry, because the agent repeats it when it reregisters.
func (m *Master) refusalChanged(a *Agent, msg *linkv1.RefusalChanged) {
	a = m.editAgent(a.ID)
	a.refusal = display.Excerpt(msg.GetReason(), maxRefusalText)
	if a.refusal == "" {
		m.info("agent accepts new tasks again", slog.String("agent", a.ID))
	} else {
		m.warn("agent refuses new tasks; not offering it", slog.String("agent", a.ID), slog.String("reason", a.refusal))
	}
	if a.ready { // otherwise, activate does this when the agent's registration completes
		a.Active = a.InService()
		m.activityChanged(a)
	}
}
