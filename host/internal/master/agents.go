package master

import (
	"log/slog"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"google.golang.org/protobuf/proto"
)

// AgentConnected reports a new connection from an agent.
type AgentConnected struct {
	Conn ConnID
	// Principal is the authenticated principal, or empty.
	Principal string
	// Address is the remote address.
	Address string
	// Hello is the agent's first message. It has already been answered with Welcome.
	Hello *linkv1.Hello
}

func (AgentConnected) subject(*Master) subject { return subject{} }
func (ev AgentConnected) handle(m *Master) {
	m.conns[ev.Conn] = &conn{
		id: ev.Conn, principal: ev.Principal, peer: linkv1.Peer(ev.Principal, ev.Address), instance: ev.Hello.GetInstance(),
		imageUsers: slices.Contains(ev.Hello.GetCapabilities(), linkv1.ImageUsers),
	}
}

// agentMessage handles a message from an agent. It drops messages from closed connections and other epochs.
func (m *Master) agentMessage(ev AgentMessage) {
	c := m.conns[ev.Conn]
	if c == nil || ev.Epoch != m.cfg.Epoch {
		m.count(countDroppedMessages)
		return
	}
	switch ev.Msg.GetBody().(type) {
	case *linkv1.ToMaster_Register:
		m.register(c, ev)
	default:
		a := m.agents.get(c.agent)
		if a == nil || !a.Connected || a.Conn != c.id {
			m.count(countDroppedMessages)
			return
		}
		m.registeredMessage(a, ev)
	}
}

func (m *Master) registeredMessage(a *Agent, ev AgentMessage) {
	switch body := ev.Msg.GetBody().(type) {
	case *linkv1.ToMaster_Pong:
		m.pong(a, body.Pong)
	case *linkv1.ToMaster_Update:
		m.statusUpdate(a, body.Update, ev)
	case *linkv1.ToMaster_ResourcesChanged:
		m.resourcesChanged(a, ev)
	case *linkv1.ToMaster_RefusalChanged:
		m.refusalChanged(a, body.RefusalChanged)
	case *linkv1.ToMaster_OperationUpdate:
		m.operationUpdate(a, body.OperationUpdate)
	case *linkv1.ToMaster_Message:
		m.executorMessage(a, body.Message)
	case *linkv1.ToMaster_ExecutorExited:
		m.executorExited(a, body.ExecutorExited)
	case *linkv1.ToMaster_Unregister:
		m.count(countUnregisterAgent)
		conn := a.Conn
		m.removeAgent(a.ID, countRemovedUnregistered, func(a *Agent) bool { return !a.Connected || a.Conn == conn })
	default:
		m.count(countDroppedMessages)
	}
}

// AgentGone reports that an agent's connection has ended, whichever side closed it.
type AgentGone struct{ Conn ConnID }

func (ev AgentGone) subject(m *Master) subject { return m.agentOf(ev.Conn) }
func (ev AgentGone) handle(m *Master) {
	c := m.conns[ev.Conn]
	if c == nil {
		return
	}
	if c.pending != nil { // otherwise, the registration still takes memory until the master is done with it
		m.release(c)
	}
	m.countWaiting(c, -c.waiting)
	delete(m.conns, ev.Conn)
	a := m.editAgent(c.agent)
	if a == nil || !a.Connected || a.Conn != ev.Conn {
		return
	}
	m.disconnect(a)
}

// hangUp closes an agent's connection, and disconnects the agent.
func (m *Master) hangUp(a *Agent) {
	old := a.Conn
	m.disconnect(m.editAgent(a.ID))
	m.emit(CloseAgent{Conn: old})
	if c := m.conns[old]; c != nil {
		c.agent = ""
	}
}

// disconnect handles the end of an agent's connection. The agent gets no more offers, and tasks without
// checkpointing are lost. The other tasks keep running, and the agent has some time to reregister.
func (m *Master) disconnect(a *Agent) {
	m.info("agent disconnected", slog.String("agent", a.ID))
	a.Connected, a.Active, a.ready, a.Conn = false, false, false, ""
	m.awaitAgent(a.ID)
	if c := m.conns[m.pings[a.ID].successor]; c != nil && c.agent == "" && c.held == 0 {
		m.emit(CloseAgent{Conn: c.id}) // the agent then registers at once, instead of after its backoff
	}
	delete(m.pings, a.ID)
	m.cancelTimer(TimerPing, a.ID)
	m.updateAllocator(allocator.AgentChanged{Agent: a.forAllocator(m.region)})
	m.returnOffers(m.offersOn, a.ID, true)
	m.tasksOn.each(a.ID, m.loseUncheckpointed)
}

// loseUncheckpointed ends a task on a disconnected agent if its framework didn't ask for checkpointing. Like
// Mesos, it sends TASK_LOST even to partition-aware frameworks. Tasks that have already ended and await an
// acknowledgement aren't lost. Nor are those of a framework that only an agent has described: that agent may have lied.
func (m *Master) loseUncheckpointed(t *Task) {
	f := m.frameworks.get(t.Framework)
	if f == nil || f.Checkpoint || f.Recovered {
		return
	}
	if !t.freed {
		m.endTask(f, m.editTask(t.ref()), mesos.TaskState_TASK_LOST, mesos.TaskStatus_REASON_AGENT_DISCONNECTED, "Agent disconnected")
	}
}

// becomeUnreachable finishes marking an agent unreachable. Its tasks become unreachable, or lost for frameworks
// that aren't partition-aware. They may come back with the agent.
func (m *Master) becomeUnreachable(id, hostname string, at time.Time) {
	m.count(countUnreachableCompleted)
	if m.recoveredAgents.remove(id) != nil {
		m.expectOneLess()
		m.unreachableAgents.put(&lostAgent{id, at, hostname})
		m.count(countRecoveryRemovals)
		m.agentFailure(id)
		return
	}
	a := m.agents.get(id)
	if a == nil {
		m.unreachableAgents.put(&lostAgent{id, at, hostname})
		return
	}
	m.count(countAgentRemovals)
	m.count(countRemovedUnhealthy)
	m.forgetAgent(a)
	m.loseOperations(id, mesos.OperationState_OPERATION_UNREACHABLE)
	m.budget.Then(func() { m.unreachableAgents.put(&lostAgent{id, at, hostname}) })
	m.tasksOn.each(id, func(t *Task) {
		f := m.frameworks.get(t.Framework)
		t = m.editTask(t.ref())
		switch {
		case f == nil:
			m.completeTask(t)
		case t.freed:
			// The framework hasn't acknowledged its end. The agent will report it again when it reregisters.
			m.keepUnreachable(t)
		default:
			m.taskUnreachable(f, t, at)
		}
	})
	m.agentFailure(id)
	m.info("agent marked unreachable", slog.String("agent", id))
}

// taskUnreachable marks a task unreachable along with its agent.
func (m *Master) taskUnreachable(f *Framework, t *Task, at time.Time) {
	state := lostOr(f, mesos.TaskState_TASK_UNREACHABLE)
	s := m.ownStatus(t.ID, t.Agent, state, mesos.TaskStatus_REASON_AGENT_REMOVED, "Agent became unreachable")
	s.UnreachableTime = &mesos.TimeInfo{Nanoseconds: proto.Int64(at.UnixNano())}
	t.appendStatus(s)
	m.moveCount(t, state)
	if state == mesos.TaskState_TASK_LOST {
		m.countEnd(state, s)
	}
	t.UnreachableSince = at
	m.keepUnreachable(t)
	m.sendStatusOf(f, t, s)
}

// moveCount changes a task's state without ending the task.
func (m *Master) moveCount(t *Task, state mesos.TaskState) {
	if f := m.editFramework(t.Framework); f != nil {
		f.TasksByState[t.State]--
		f.TasksByState[state]++
	}
	t.State = state
}

// removeAgent removes an agent and its tasks for good, unless the agent has changed when its turn comes and should no
// longer be removed.
func (m *Master) removeAgent(id string, why counter, should func(*Agent) bool) {
	m.inTurn(id, func() {
		if a := m.editAgent(id); a != nil && should(a) {
			a.leaving = true
			m.changeAgent(id, registry.RemoveAgent{ID: id}, func() {
				m.agentRemoved(id, why, mesos.TaskState_TASK_GONE, mesos.OperationState_OPERATION_GONE_BY_OPERATOR)
			})
		}
	})
}

// agentRemoved finishes removing an agent. Its tasks and pending operations get the given states.
func (m *Master) agentRemoved(id string, why counter, tasks mesos.TaskState, operations mesos.OperationState) {
	m.count(countAgentRemovals)
	m.count(why)
	m.identities.remove(id)
	m.deactivations.remove(id)
	m.forgetAgent(m.agents.get(id))
	m.loseOperations(id, operations)
	m.endTasksOn(id, tasks, "Agent was removed")
	m.agentFailure(id)
	m.info("agent removed", slog.String("agent", id))
}

// endTasksOn ends the tasks on an agent that won't come back. Their frameworks get the given state, or TASK_LOST if they
// aren't partition-aware.
func (m *Master) endTasksOn(agent string, state mesos.TaskState, message string) {
	m.tasksOn.each(agent, func(t *Task) {
		f := m.frameworks.get(t.Framework)
		t = m.editTask(t.ref())
		if f == nil {
			m.completeTask(t)
			return
		}
		state := lostOr(f, state)
		if t.freed {
			state = t.State // nobody else will report how it ended
		}
		m.endTask(f, t, state, mesos.TaskStatus_REASON_AGENT_REMOVED, message)
	})
}

// forgetAgent removes an agent, its offers and its executors from the state. The caller handles its tasks. This may take
// several steps, but the agent is already leaving, so it gets no new offers.
func (m *Master) forgetAgent(a *Agent) {
	m.returnOffers(m.offersOn, a.ID, true)
	id := a.ID
	m.budget.Then(func() {
		a := m.agents.remove(id)
		m.charge(m.agentAccount(a), -a.charged, 0)
		m.countReserved(new(*a), resource.Resources{})
		m.cancelTimer(TimerPing, id)
		m.cancelTimer(TimerReregister, id)
		m.cancelTimer(TimerDrain, id)
		delete(m.pings, id)
		delete(m.missingSince, id)
		m.cancelUnreachable(id)
		if a.Connected {
			m.emit(CloseAgent{Conn: a.Conn})
			if c := m.conns[a.Conn]; c != nil {
				c.agent = ""
			}
		}
		m.forgetOrphans(id)
		m.updateAllocator(allocator.AgentRemoved{ID: id})
	})
	m.executorsOn.each(id, m.dropExecutor)
}

// agentFailure tells all frameworks that an agent was lost.
func (m *Master) agentFailure(id string) {
	e := &scheduler.Event{Type: scheduler.Event_FAILURE.Enum(), Failure: &scheduler.Event_Failure{
		AgentId: &mesos.AgentID{Value: proto.String(id)},
	}}
	m.frameworks.each("", func(f *Framework) { m.send(f, e) })
}
