package serve

import (
	"fmt"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// pending has the proposals that the host hasn't answered, in the order of their IDs.
//
// A snapshot makes them void. If the host had decided on a proposal before it took the snapshot, the snapshot includes
// the result, and the allocator never gets an answer. If the host decides later, it still answers, and the allocator
// must be told about an accepted proposal as a new allocation.
type pending struct {
	queue []proposal
	live  int // how many in the queue aren't void
	last  uint64
}

type proposal struct {
	allocator.Allocation
	void bool
}

// len returns how many proposals need an answer.
func (p *pending) len() int { return p.live }

// add adds a proposal. It returns false if the ID isn't greater than the last one.
func (p *pending) add(a *allocator.Allocation) bool {
	if a.ID <= p.last {
		return false
	}
	p.last = a.ID
	p.queue = append(p.queue, proposal{Allocation: *a})
	p.live++
	return true
}

func (p *pending) void() {
	for i := range p.queue {
		p.queue[i].void = true
	}
	p.live = 0
}

// settle handles answers, which arrive in the order of the proposals. It returns the answers that the allocator needs,
// and updates about void proposals that the host has accepted.
func (p *pending) settle(answers []allocator.Answer) (valid []allocator.Answer, allocated []allocator.Update, err error) {
	for _, a := range answers {
		// A void proposal may have no answer, because the snapshot included the result. Any other must have one.
		for len(p.queue) > 0 && p.queue[0].ID < a.ID {
			if !p.queue[0].void {
				return nil, nil, fmt.Errorf("allocation %d was not answered", p.queue[0].ID)
			}
			p.queue = p.queue[1:]
		}
		if len(p.queue) == 0 || p.queue[0].ID != a.ID {
			continue // the answer to an unknown proposal
		}
		x := p.queue[0]
		p.queue = p.queue[1:]
		switch {
		case !x.void:
			p.live--
			valid = append(valid, a)
		case a.Accepted():
			u := allocator.Allocated{Framework: x.Framework, Agent: x.Agent, Resources: x.Resources.Allocate(x.Role)}
			allocated = append(allocated, u)
			if x.Borrowed {
				allocated = append(allocated, allocator.BorrowedOffer(u))
			}
		}
	}
	return valid, allocated, nil
}
