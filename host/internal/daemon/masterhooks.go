package daemon

import (
	"github.com/mezzo-cluster/mezzo/host/internal/api/scheduler"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/sdk/hook"
)

// decorator returns what lets the hooks change tasks, or nil without hooks.
func (m *masterDaemon) decorator() scheduler.Decorator {
	if len(m.hooks) == 0 {
		return nil
	}
	return m.hooks.DecorateTask
}

// announceLoss tells the hooks in the background if a committed change has taken an agent out of the cluster. Call it before the
// state machine hears of the commit and forgets the agent.
func (e *epoch) announceLoss(op registry.Op) {
	var r hook.AgentLostRequest
	switch op := op.(type) {
	case registry.MarkUnreachable:
		r.Agent, r.Reason = op.ID, "unreachable"
	case registry.MarkGone:
		r.Agent, r.Reason = op.ID, "gone"
	case registry.RemoveAgent:
		r.Agent, r.Reason = op.ID, "removed"
	default:
		return
	}
	if a := e.loop.State().Agent(r.Agent); a != nil {
		r.Hostname = a.Hostname
	}
	go func() {
		if err := e.daemon.hooks.AgentLost(e.ctx, r); err != nil {
			e.daemon.Log.Warn("hook missed the loss of an agent", "agent", r.Agent, "error", err)
		}
	}()
}
