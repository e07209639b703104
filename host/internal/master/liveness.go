package master

import (
	"log/slog"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
)

// pings tracks whether a connected agent answers. It's kept out of State, so that State doesn't change with each ping.
type pings struct {
	// latest is the sequence number of the latest ping. missed counts the pings sent since the last answer.
	latest uint64
	missed int
	// successor is a connection on which the agent tried to register from another address. The master refused it
	// because the current connection was still open. The refused connection may have closed since.
	successor ConnID
}

// leastOutage is the minimum number of missing agents that suggests a network failure rather than failed machines.
const leastOutage = 3

// ping sends a ping and counts it as missed until the answer comes.
func (m *Master) ping(a *Agent) {
	p := m.pings[a.ID]
	if p.missed == 1 {
		m.missingSince[a.ID] = m.timerClock(TimerReregister)
	}
	p.latest++
	p.missed++
	m.tell(a, &linkv1.ToAgent{Body: &linkv1.ToAgent_Ping{Ping: &linkv1.Ping{Number: p.latest}}})
	m.setTimer(TimerPing, a.ID, m.cfg.PingInterval)
}

func (m *Master) pong(a *Agent, msg *linkv1.Pong) {
	if p := m.pings[a.ID]; p.latest == msg.GetNumber() {
		p.missed = 0
		delete(m.missingSince, a.ID)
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

// giveUp marks an agent as unreachable after too many missed pings, unless the agent has answered since.
func (m *Master) giveUp(id string) {
	a := m.agents.get(id)
	switch {
	case a == nil || !a.Connected:
	case m.pings[id].missed < m.cfg.MaxMissedPings:
		m.ping(a)
	case m.isOutage():
		m.hangUp(a) // disconnect the agent instead, so that it gets as much time to return as any other disconnected agent
	default:
		m.info("agent missed too many pings", slog.String("agent", id))
		m.scheduleUnreachable(id)
		if m.overdue.has(id) {
			m.ping(a) // the rate limit has delayed marking the agent unreachable, so keep pinging: an answer can still prevent that
		}
	}
}

// awaitAgent starts the timer that limits how long a disconnected agent may take to reregister.
func (m *Master) awaitAgent(id string) {
	m.missingSince[id] = m.timerClock(TimerReregister)
	m.setTimer(TimerReregister, id, m.timeToReregister(id))
}

// timeToReregister returns how much longer an agent may stay disconnected when there's no outage. If id is empty, it
// returns the timeout for agents that a new leader hasn't heard from.
func (m *Master) timeToReregister(id string) time.Duration {
	if m.cfg.PingsWhileDisconnected {
		return min(m.cfg.ReregisterTimeout, m.pingTimeLeft(id))
	}
	return m.cfg.ReregisterTimeout
}

// pingTimeLeft returns how long an agent that has just disconnected may stay silent. The agent gets MaxMissedPings
// intervals from the last ping that it answered, or from now if it has missed none. The master counts pings rather than
// elapsed time, so that the agent isn't blamed for a pause in the master.
func (m *Master) pingTimeLeft(id string) time.Duration {
	p := m.pings[id]
	if p == nil || p.missed == 0 {
		return time.Duration(m.cfg.MaxMissedPings) * m.cfg.PingInterval
	}
	untilNext := max(0, m.timers[TimerID{TimerPing, id}]-m.now.Mono)
	return max(0, untilNext+time.Duration(m.cfg.MaxMissedPings-p.missed-1)*m.cfg.PingInterval)
}

// isOutage reports whether so many agents are missing that the network has probably failed. The missing agents then get the
// whole ReregisterTimeout, because their tasks are probably fine, and the remaining agents wouldn't have room for replacements.
func (m *Master) isOutage() bool {
	return m.cfg.PingsWhileDisconnected && len(m.missingSince) >= leastOutage && 2*len(m.missingSince) > m.agents.len()
}

// reregisterTimer marks a disconnected agent unreachable if its time to reregister is over. During an outage, it extends
// that time instead. The extension stays in effect after the outage ends, because agents don't all return at once.
func (m *Master) reregisterTimer(id string) {
	m.inTurn(id, func() {
		if !m.isDue(TimerID{TimerReregister, id}) {
			return
		}
		left := m.missingSince[id] + m.cfg.ReregisterTimeout - m.timerClock(TimerReregister)
		if left > 0 && m.isOutage() {
			m.warn("most agents are missing; waiting longer for this one", slog.String("agent", id),
				slog.Int("missing", len(m.missingSince)), slog.Duration("wait", left))
			m.setTimer(TimerReregister, id, left)
			return
		}
		m.info("agent did not reregister in time", slog.String("agent", id))
		m.scheduleUnreachable(id)
	})
}

// markUnreachable starts marking a registered or recovered agent unreachable. Call it only from a function passed to inTurn.
func (m *Master) markUnreachable(id string) {
	if a := m.editAgent(id); a != nil {
		a.leaving = true
	}
	at := m.now.Wall
	mark := registry.MarkUnreachable{ID: id, At: at}
	if known := m.identities.get(id); known != nil {
		mark.Hostname = known.hostname
	}
	m.changeAgent(id, mark, func() { m.becomeUnreachable(id, mark.Hostname, at) })
}
