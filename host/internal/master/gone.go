package master

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// MarkAgentGone is an operator's request to give up an agent for good, whether it is registered or not. Its tasks end,
// and it can never come back.
type MarkAgentGone struct {
	Agent string
	// Principal is the operator.
	Principal string
	Reply     ReplyID
}

func (ev MarkAgentGone) subject(*Master) subject { return agentSubject(ev.Agent) }
func (ev MarkAgentGone) handle(m *Master)        { m.inTurn(ev.Agent, func() { ev.inTurn(m) }) }

func (ev MarkAgentGone) inTurn(m *Master) {
	if m.goneAgents.get(ev.Agent) != nil {
		m.reply(ev.Reply, ReplyOK, "")
		return
	}
	a := m.editAgent(ev.Agent)
	if a == nil && !m.knownAgent(ev.Agent) {
		m.reply(ev.Reply, ReplyNotFound, fmt.Sprintf("Agent '%s' not found", ev.Agent))
		return
	}
	if a != nil {
		a.leaving = true
	}
	at := m.now.Wall
	m.changeAgent(ev.Agent, registry.MarkGone{ID: ev.Agent, At: at}, func() {
		m.info("agent marked gone", slog.String("agent", ev.Agent), slog.String("principal", ev.Principal))
		m.becomeGone(ev.Agent, at)
		m.replyWhenDone(ev.Reply)
	})
}

// becomeGone finishes marking an agent gone.
func (m *Master) becomeGone(id string, at time.Time) {
	const message = "Agent was marked gone"
	if m.recoveredAgents.remove(id) != nil {
		m.expectOneLess()
		m.cancelUnreachable(id)
	}
	m.unreachableAgents.remove(id)
	m.identities.remove(id)
	if a := m.agents.get(id); a != nil {
		m.count(countAgentRemovals)
		if a.Connected {
			m.shutDownGone(a.Conn, at)
		}
		m.forgetAgent(a)
		m.loseOperations(id, mesos.OperationState_OPERATION_GONE_BY_OPERATOR)
		m.endTasksOn(id, mesos.TaskState_TASK_GONE_BY_OPERATOR, message)
	}
	m.endUnreachable(id, mesos.TaskState_TASK_GONE_BY_OPERATOR, mesos.TaskStatus_REASON_AGENT_REMOVED, message)
	m.budget.Then(func() {
		m.deactivations.remove(id) // not earlier, so that readers see the drain until the agent is gone
		m.goneAgents.put(&lostAgent{id: id, since: at})
	})
	m.agentFailure(id)
}
