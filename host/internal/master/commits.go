package master

import (
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
)

// commit is a pending change of the registry.
type commit struct {
	about subject
	then  func()
	// replies wait for the change.
	replies []ReplyID
}

// commit changes the registry. Once the change is committed, it calls then, which may be nil, in an event about the
// given subject. Nobody may be told about the change before that.
func (m *Master) commit(about subject, op registry.Op, then func()) {
	m.nextCommit++
	m.commits[m.nextCommit] = commit{about: about, then: then}
	m.emit(Commit{ID: m.nextCommit, Op: op})
}

// replyWhenCommitted answers the caller once all work for the current event is done, and all changes so far are committed.
func (m *Master) replyWhenCommitted(id ReplyID) {
	m.budget.Then(func() {
		last, pending := m.commits[m.nextCommit] // changes are committed in order
		if !pending {
			m.reply(id, ReplyOK, "")
			return
		}
		last.replies = append(last.replies, id)
		m.commits[m.nextCommit] = last
	})
}

// Committed reports that the registry holds the change of a Commit effect.
type Committed struct{ ID uint64 }

func (ev Committed) subject(m *Master) subject { return m.commits[ev.ID].about }
func (ev Committed) handle(m *Master) {
	c := m.commits[ev.ID]
	delete(m.commits, ev.ID)
	if c.then != nil {
		c.then()
	}
	if len(c.replies) > 0 {
		loop.Each(m.budget, c.replies, func(id ReplyID) { m.reply(id, ReplyOK, "") })
	}
}

// An agent's entry in the registry changes in turns. A turn lasts until its commit, and everything that follows from it,
// is done. Whoever else wants to change the entry waits.

// turns are what wants to change an agent's entry after the current turn.
type turns struct {
	waiting []func()
	// commits counts the commits so far.
	commits int
}

// inTurn calls do once nobody else is changing the agent's entry in the registry. The agent may have changed or left
// in the meantime, so do must check whether it still makes sense.
func (m *Master) inTurn(agent string, do func()) {
	if t := m.turns[agent]; t != nil {
		t.waiting = append(t.waiting, do)
		return
	}
	m.turns[agent] = &turns{}
	m.takeTurn(agent, do)
}

// changeAgent commits a change of an agent's entry in the registry, and then calls then. It must be called in the
// agent's turn, which continues after the commit.
func (m *Master) changeAgent(agent string, op registry.Op, then func()) {
	m.turns[agent].commits++
	m.commit(agentSubject(agent), op, func() { m.takeTurn(agent, then) })
}

// takeTurn calls do, and then whoever waits for the next turn.
func (m *Master) takeTurn(agent string, do func()) {
	t := m.turns[agent]
	before := t.commits
	do()
	m.budget.Do(func() bool {
		switch {
		case t.commits != before: // the turn continues after its commit
		case len(t.waiting) == 0:
			delete(m.turns, agent)
		default:
			m.takeTurn(agent, loop.Pop(&t.waiting))
		}
		return true
	})
}
