package master

import (
	"log/slog"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
)

// pings tracks whether a connected agent answers. It isn't part of the State, which thus doesn't change with each ping.
type pings struct {
	// latest is the number of the latest ping, and missed the number of pings since the latest answer.
	latest uint64
	missed int
}

// ping sends a ping and counts it as missed until the answer comes.
func (m *Master) ping(a *Agent) {
	p := m.pings[a.ID]
	p.latest++
	p.missed++
	m.tell(a, &linkv1.ToAgent{Body: &linkv1.ToAgent_Ping{Ping: &linkv1.Ping{Number: p.latest}}})
	m.setTimer(TimerPing, a.ID, m.cfg.PingInterval)
}

func (m *Master) pong(a *Agent, msg *linkv1.Pong) {
	if p := m.pings[a.ID]; p.latest == msg.GetNumber() {
		p.missed = 0
		m.cancelUnreachable(a.ID)
	}
}

// pingTimer pings an agent, or marks it unreachable if it has missed too many pings.
func (m *Master) pingTimer(id string) {
	a := m.agents.get(id)
	switch {
	case !a.Connected || a.leaving:
	case m.pings[id].missed < m.cfg.MaxMissedPings || m.overdue.has(id):
		m.ping(a)
	default:
		m.inTurn(id, func() { m.giveUp(id) })
	}
}

// giveUp marks an agent unreachable that has missed too many pings, unless it has answered since.
func (m *Master) giveUp(id string) {
	a := m.agents.get(id)
	switch {
	case a == nil || !a.Connected:
	case m.pings[id].missed < m.cfg.MaxMissedPings:
		m.ping(a)
	default:
		m.info("agent missed too many pings", slog.String("agent", id))
		m.scheduleUnreachable(id)
		if m.overdue.has(id) {
			m.ping(a) // an answer ends the wait
		}
	}
}

// reregisterTimer marks a disconnected agent unreachable if its time to reregister is over.
func (m *Master) reregisterTimer(id string) {
	m.inTurn(id, func() {
		if m.isDue(TimerID{TimerReregister, id}) {
			m.info("agent did not reregister in time", slog.String("agent", id))
			m.scheduleUnreachable(id)
		}
	})
}

// markUnreachable starts marking a registered or recovered agent unreachable. It must be called in the agent's turn.
func (m *Master) markUnreachable(id string) {
	if a := m.editAgent(id); a != nil {
		a.leaving = true
	}
	at := m.now.Wall
	m.changeAgent(id, registry.MarkUnreachable{ID: id, At: at}, func() { m.becomeUnreachable(id, at) })
}
