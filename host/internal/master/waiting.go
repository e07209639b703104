package master

import (
	"log/slog"
	"unique"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// An agent's messages wait while the master is still working on its earlier ones. The master closes the connection if more than
// maxWaiting bytes are waiting, or more than ownWaiting if the peer has no room left. Messages that are safe to drop can fill only half
// of either limit.
const (
	// messageOverhead includes the usualParts of a status.
	messageOverhead, usualParts = 1024, 16
	maxWaiting, ownWaiting      = 32 << 20, 64 << 10
	// maxAllWaiting is the room for messages that are safe to drop, for all agents together. Updates that take up to ordinaryUpdate bytes of
	// memory are exempt, so that one tenant can't get everybody's dropped.
	maxAllWaiting, ordinaryUpdate = 32 << 20, 4 << 10
)

// toWait returns the event to queue for a message that has to wait, or nil to drop it. If too many messages are waiting already, it
// closes the connection.
func (m *Master) toWait(ev AgentMessage) Event {
	c := m.conns[ev.Conn]
	if c == nil || c.flooded {
		return nil
	}
	queued, size := Event(ev), ev.size
	switch {
	case !m.overfills(c, size, 2) && !m.overfillsAll(ev):
	case m.mayLose(c, ev):
		m.count(countDroppedMessages)
		return nil
	case ev.status != nil && ev.invalid == nil && max(len(ev.status.GetTaskId().GetValue()), len(ev.Msg.GetUpdate().GetFrameworkId())) <= maxIDLength:
		bare := ev.bare()
		queued, size = bare, bare.size()
	}
	if m.overfills(c, size, 1) {
		m.warn("agent sends messages faster than the master can handle them; closing the connection", slog.String("agent", c.agent))
		m.emit(CloseAgent{Conn: c.id})
		c.flooded = true
		return nil
	}
	m.countWaiting(c, size)
	return queued
}

// countWaiting adds to the size of a connection's waiting messages. size is negative for those that leave.
func (m *Master) countWaiting(c *conn, size int) {
	c.waiting += size
	m.allWaiting += size
	addTo(m.waiting, c.peer, size)
}

// overfillsAll reports whether a message would exceed maxAllWaiting, and isn't exempt from it.
func (m *Master) overfillsAll(ev AgentMessage) bool {
	return m.allWaiting+ev.size > maxAllWaiting && (ev.size > ordinaryUpdate || ev.Msg.GetMessage() != nil)
}

// overfills reports whether another message would fill more than 1/parts of the room for waiting messages.
func (m *Master) overfills(c *conn, size, parts int) bool {
	most := m.cfg.MaxAgentBytes + m.cfg.MaxAgentBytes/waitingShare/parts
	return c.waiting+size > maxWaiting/parts ||
		c.waiting+size > ownWaiting/parts && c.peer != "" && m.usedBy(c.peer)+m.waiting[c.peer]+size > most
}

// mayLose reports whether a message is safe to drop: it's from an executor, or it's an update that the agent will repeat. Tenants control
// the number and size of these, and an agent that has just registered sends all its updates at once. The agent doesn't repeat updates for
// removed frameworks. It doesn't repeat its answer about an unknown task either, but another KILL gets the same answer.
func (m *Master) mayLose(c *conn, ev AgentMessage) bool {
	if ev.status == nil {
		return ev.Msg.GetMessage() != nil || len(ev.Msg.GetOperationUpdate().GetStatus().GetUuid()) > 0
	}
	f := m.frameworks.get(ev.Msg.GetUpdate().GetFrameworkId())
	return f != nil && !f.leaving && !m.hasOrphans(c.agent, f.ID)
}

// bareUpdate is a status update with only the IDs and the states. That's all the master needs for a task of a removed framework. It's
// small enough that several can wait for each task of a principal.
type bareUpdate struct {
	conn        ConnID
	epoch, next uint64
	framework   unique.Handle[string]
	principal   unique.Handle[string]
	task        string
	uuid        [16]byte
	state       mesos.TaskState
	latest      int32
}

func (ev AgentMessage) bare() bareUpdate {
	u := ev.Msg.GetUpdate()
	return bareUpdate{
		conn: ev.Conn, epoch: ev.Epoch, next: u.GetNextLaunch(), framework: unique.Make(u.GetFrameworkId()), task: ev.status.GetTaskId().GetValue(),
		uuid: [16]byte(u.GetUuid()), state: ev.status.GetState(), latest: u.GetLatestState(), principal: unique.Make(string(u.GetPrincipal())),
	}
}

// size leaves out the framework's ID and a principal of ordinary length, because the framework's updates share them.
func (ev bareUpdate) size() int {
	return 128 + len(ev.task) + max(len(ev.principal.Value())-maxIDLength, 0)
}

func (ev bareUpdate) subject(m *Master) subject { return m.agentOf(ev.conn) }
func (ev bareUpdate) handle(m *Master) {
	AgentMessage{
		Conn: ev.conn, Epoch: ev.epoch, size: ev.size(),
		status: &mesos.TaskStatus{TaskId: &mesos.TaskID{Value: &ev.task}, State: &ev.state},
		Msg: &linkv1.ToMaster{Body: &linkv1.ToMaster_Update{Update: &linkv1.StatusUpdate{
			FrameworkId: ev.framework.Value(), Uuid: ev.uuid[:], LatestState: ev.latest, NextLaunch: ev.next, Principal: []byte(ev.principal.Value()),
		}}},
	}.handle(m)
}
