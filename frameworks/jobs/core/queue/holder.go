package queue

import (
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// addSharedGPUs adds the free parts of the team's shared GPUs to the offers. If an agent has several offers, only the offer with
// the most CPUs gets them, so that no part is given out twice.
func (q *Queue) addSharedGPUs() {
	if len(q.offers) == 0 {
		return
	}
	shared, inDoubt := q.fleet.Holders.SharedGPUs(), q.fleet.Holders.InDoubt()
	cpus := func(s *placement.Site) resource.Scalar { return s.Room.Amounts[0] + s.Loan.Room.Amounts[0] }
	largest := map[string]*placement.Site{}
	for _, s := range q.offers {
		s.Room.Shared = nil
		id := s.Agent.ID
		if len(shared[id]) > 0 && !inDoubt[id] && (largest[id] == nil || cpus(s) > cpus(largest[id])) {
			largest[id] = s
		}
	}
	for id, s := range largest {
		s.Room.Shared = shared[id]
	}
}

// NoteHolderFreed is like NoteFreed, for the holder of a shared GPU.
func (q *Queue) NoteHolderFreed(h *fleet.Holder) {
	q.freed[h.Agent] = q.freed[h.Agent].Plus(fleet.HolderAmounts())
}

// usedBy returns the resources of some instances, and of the holders of their shared GPUs.
func usedBy(instances []occupant) (used fleet.Amounts) {
	holders := map[string]bool{}
	for _, o := range instances {
		used = used.Plus(o.need.Amounts)
		if o.GPU.Holder != "" {
			holders[o.GPU.Holder] = true
		}
	}
	return used.Plus(fleet.HolderAmounts().Times(len(holders)))
}
