package master

import (
	"log/slog"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// Deactivation says that an operator has stopped the offers of an agent, which may be away. It never changes.
type Deactivation struct {
	Agent string
	registry.Deactivation
}

// Deactivation returns an agent's deactivation, or nil.
func (s *State) Deactivation(agent string) *Deactivation { return s.deactivations.get(agent) }

// UnknownAgent is the answer to an operator who wants to deactivate, drain or reactivate an agent that doesn't exist.
const UnknownAgent = "Unknown agent"

// DeactivateAgent is an operator's request to stop offering an agent. Its tasks keep running.
type DeactivateAgent struct {
	Agent string
	Reply ReplyID
}

func (ev DeactivateAgent) subject(*Master) subject { return agentSubject(ev.Agent) }
func (ev DeactivateAgent) handle(m *Master) {
	m.inTurnIfKnown(ev.Agent, ev.Reply, func(d *Deactivation) {
		if d != nil {
			m.reply(ev.Reply, ReplyOK, "")
			return
		}
		m.deactivate(ev.Agent, registry.Deactivation{}, ev.Reply, "agent deactivated")
	})
}

// ReactivateAgent is an operator's request to offer a deactivated or drained agent again.
type ReactivateAgent struct {
	Agent string
	Reply ReplyID
}

func (ev ReactivateAgent) subject(*Master) subject { return agentSubject(ev.Agent) }
func (ev ReactivateAgent) handle(m *Master) {
	m.inTurnIfKnown(ev.Agent, ev.Reply, func(d *Deactivation) {
		switch {
		case d == nil:
			m.reply(ev.Reply, ReplyInvalid, "Agent is not deactivated")
		case d.Draining():
			m.reply(ev.Reply, ReplyInvalid, "Agent is still draining; wait until its tasks have ended")
		default:
			m.changeAgent(ev.Agent, registry.ReactivateAgent{ID: ev.Agent}, func() {
				m.info("agent reactivated", slog.String("agent", ev.Agent))
				m.deactivations.remove(ev.Agent)
				m.deactivationChanged(ev.Agent)
				m.replyWhenDone(ev.Reply)
			})
		}
	})
}

// inTurnIfKnown calls do in an agent's turn with its deactivation, which may be nil. If there is no such agent, it replies instead.
func (m *Master) inTurnIfKnown(agent string, reply ReplyID, do func(*Deactivation)) {
	m.inTurn(agent, func() {
		if m.agents.get(agent) == nil && !m.knownAgent(agent) {
			m.reply(reply, ReplyInvalid, UnknownAgent)
			return
		}
		do(m.deactivations.get(agent))
	})
}

// deactivate commits a deactivation, logs a message, and replies. It must be called in the agent's turn.
func (m *Master) deactivate(agent string, d registry.Deactivation, reply ReplyID, message string) {
	m.changeAgent(agent, registry.DeactivateAgent{ID: agent, Deactivation: d}, func() {
		if m.agents.get(agent) != nil || m.knownAgent(agent) { // it may have been pruned
			m.info(message, slog.String("agent", agent))
			m.deactivations.put(&Deactivation{agent, d})
			m.deactivationChanged(agent)
		}
		m.replyWhenDone(reply)
	})
}

func (m *Master) deactivationChanged(agent string) {
	a := m.editAgent(agent)
	if a == nil {
		return
	}
	m.activate(a)
	m.activityChanged(a)
}

// activityChanged tells the allocator whether an agent is active, and rescinds its offers if it isn't.
func (m *Master) activityChanged(a *Agent) {
	m.updateAllocator(allocator.AgentChanged{Agent: a.forAllocator(m.region)})
	if !a.Active {
		m.returnOffers(m.offersOn, a.ID, true)
	}
}

// InService reports whether the agent is active once its tasks are reconciled.
func (a *Agent) InService() bool { return a.Connected && a.Deactivation == nil && a.refusal == "" }

// activate lets an agent be offered if it's in service, and begins, continues or ends its drain. The agent's tasks must be
// reconciled. The caller tells the allocator.
func (m *Master) activate(a *Agent) {
	before := a.Deactivation
	a.Deactivation = m.deactivations.get(a.ID)
	a.ready, a.Active = a.Connected, a.InService()
	if before.DrainInfo() != nil || a.Deactivation.DrainInfo() != nil {
		m.tellDrain(a)
	}
	m.followDrainNotice(a)
}
