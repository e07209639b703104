package master

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/loop"
)

// A step touches a limited number of objects (Config.StepBudget). Reading an object of the state, changing one and
// emitting an effect each count as one. Work that needs more continues in later steps, and the master handles other
// events in between. Only events about the same framework or agent wait, and the allocator's proposals, which keeps them in
// order.

// subject is the framework or agent that an event is about, or the allocator. The zero value means none of them. Events without a subject
// never wait.
type subject struct {
	kind subjectKind
	id   string
}

type subjectKind uint8

const (
	subjectFramework subjectKind = iota + 1
	subjectAgent
	subjectAllocator
)

// queued is a subject that waits for another step. Only frameworks have a principal.
type queued struct {
	subject
	principal string
}

func (m *Master) principalOf(p subject) string {
	if f := m.frameworks.tree.get(p.id); f != nil && p.kind == subjectFramework {
		return f.Principal
	}
	return ""
}

// dispatch handles an event, or queues it if an earlier event about the same subject isn't finished.
func (m *Master) dispatch(ev Event) {
	p := ev.subject(m)
	if b := m.backlogs[p]; b != nil && p != (subject{}) {
		if ev := m.toQueue(b, ev); ev != nil {
			b.Wait(ev)
		}
		return
	}
	ev.handle(m)
	if m.budget.Done() {
		return
	}
	b := m.backlogs[p]
	if b == nil {
		b = &loop.Backlog[Event]{}
		m.backlogs[p] = b
		m.queue = append(m.queue, queued{p, m.principalOf(p)})
		if p.kind == subjectAgent {
			m.reconcilingAgents++
		}
	}
	b.Keep(m.budget)
	m.continueLater()
}

// toQueue returns what to add to a backlog for an event, or nil if there is no room.
func (m *Master) toQueue(b *loop.Backlog[Event], ev Event) Event {
	switch ev := ev.(type) {
	case AgentMessage:
		return m.toWait(ev)
	case Rescissions:
		if b.Waiting() >= maxBeforeRescissions {
			return nil
		}
	}
	return ev
}

func noSubject(string) subject { return subject{} }

func frameworkSubject(id string) subject {
	if id == "" {
		return subject{}
	}
	return subject{subjectFramework, id}
}

func agentSubject(id string) subject {
	if id == "" {
		return subject{}
	}
	return subject{subjectAgent, id}
}

func (m *Master) agentOf(id ConnID) subject {
	if c := m.conns[id]; c != nil {
		return agentSubject(c.agent)
	}
	return subject{}
}

// reconciling reports whether the master is still reconciling an agent's tasks. An empty id means any agent.
func (m *Master) reconciling(agent string) bool {
	if agent == "" {
		return m.reconcilingAgents > 0
	}
	return m.backlogs[agentSubject(agent)] != nil
}

// continueLater requests a step that continues the unfinished work.
func (m *Master) continueLater() {
	if _, set := m.timers[TimerID{Kind: TimerWork}]; !set {
		m.setTimer(TimerWork, "", 0)
	}
}

// workTimer continues unfinished work, one subject after the other. A subject that needs another step goes to
// the end of the queue.
func (m *Master) workTimer(string) {
	delete(m.timers, TimerID{Kind: TimerWork})
	for len(m.queue) > 0 && !m.budget.Full() {
		p := m.queue[0]
		m.queue = m.queue[1:]
		if m.backlogs[p.subject].Continue(m.budget, func(ev Event) { ev.handle(m) }) {
			delete(m.backlogs, p.subject)
			if p.kind == subjectAgent {
				m.reconcilingAgents--
			}
		} else {
			m.queue = append(m.queue, p)
		}
		if m.budget.Full() && p.principal != "" {
			m.queueLast(p.principal)
		}
	}
	if len(m.queue) > 0 {
		m.continueLater()
	}
}

// queueLast moves all of a principal's frameworks to the end of the queue. Otherwise, others would wait a step for each of them.
func (m *Master) queueLast(principal string) {
	var others []queued
	start := len(m.queue)
	for _, q := range slices.Backward(m.queue) { // in place, because a principal can have thousands
		if q.principal == principal {
			start--
			m.queue[start] = q
		} else {
			others = append(others, q)
		}
	}
	slices.Reverse(others)
	copy(m.queue, others)
}
