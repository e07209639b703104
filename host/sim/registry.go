package sim

import (
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
)

// raft holds the registry changes that a majority of masters hasn't committed yet. They are committed one after
// the other. Changes from a deposed master are lost.
type raft struct {
	waiting []*proposal
	// slowUntil delays all commits until that time.
	slowUntil time.Duration
}

// proposal is a pending registry change.
type proposal struct {
	from *leader
	id   uint64
	op   registry.Op
}

// propose adds a pending change.
func (w *world) propose(p *proposal) {
	data, err := registry.EncodeOp(p.op)
	if err != nil {
		w.violate("encode registry operation: %v", err)
		return
	}
	if p.op, err = registry.DecodeOp(data); err != nil {
		w.violate("decode registry operation: %v", err)
		return
	}
	w.raft.waiting = append(w.raft.waiting, p)
	w.after(max(w.between(time.Millisecond, 30*time.Millisecond), w.raft.slowUntil-w.now), w.commitNext)
}

// commitNext commits the oldest pending change.
func (w *world) commitNext() {
	if len(w.raft.waiting) == 0 {
		return
	}
	p := w.raft.waiting[0]
	w.raft.waiting = w.raft.waiting[1:]
	if w.leader != p.from || p.from.dead {
		return
	}
	if !w.apply(p) {
		return
	}
	// The answer takes some time, too. Answers arrive in order.
	p.from.answers.send(func() { p.from.post(master.Committed{ID: p.id}) })
}

// apply makes a change. It reports whether the change fits.
func (w *world) apply(p *proposal) bool {
	if err := w.registry.Apply(p.op); err != nil {
		w.violate("%s proposes an invalid registry change: %v", p.from.name, err)
		return false
	}
	w.trace.begin("registry", "apply").num("id", p.id).typed("op", p.op).end()
	w.checkRegistry()
	w.checkLeaving(p.op)
	if p, ok := p.op.(registry.Prune); ok {
		for _, id := range p.Gone {
			w.givenUp[id]() // once the masters have forgotten the agent, it could come back
		}
	}
	return true
}

// settleRaft completes the pending changes of a master that was lost: a random number of them, oldest first,
// are committed, and the others are lost.
func (w *world) settleRaft(from *leader) {
	var mine, others []*proposal
	for _, p := range w.raft.waiting {
		if p.from == from {
			mine = append(mine, p)
		} else {
			others = append(others, p)
		}
	}
	w.raft.waiting = others
	if len(mine) == 0 {
		return
	}
	for _, p := range mine[:w.rng.IntN(len(mine)+1)] {
		if !w.apply(p) {
			return
		}
		w.cover.hit("outcome", "change committed, but the answer lost")
	}
}

// checkRegistry checks that each agent is in only one place.
func (w *world) checkRegistry() {
	in := func(id string, maps ...bool) {
		n := 0
		for _, there := range maps {
			if there {
				n++
			}
		}
		if n > 1 {
			w.violate("the registry has agent %s in %d places", id, n)
		}
	}
	for id := range w.registry.Agents {
		_, unreachable := w.registry.Unreachable[id]
		_, gone := w.registry.Gone[id]
		in(id, true, unreachable, gone)
	}
	for id := range w.registry.Unreachable {
		_, gone := w.registry.Gone[id]
		in(id, true, gone)
	}
}
