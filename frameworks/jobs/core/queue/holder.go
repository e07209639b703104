package queue

import (
	"math"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// addSharedGPUs adds the free capacity of the team's shared GPUs to the offers. The capacity must not be given out
// twice, so if an agent has several offers, only the one with the most CPUs gets it.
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

// NoteHolderFreed records that the task holding a shared GPU has ended. The next agent list may still show its resources as used.
func (q *Queue) NoteHolderFreed(h *fleet.Holder) {
	q.freed[h.Agent] = q.freed[h.Agent].Plus(fleet.HolderAmounts())
}

// usedBy returns the total resources of the instances, and of the tasks that hold their shared GPUs.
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

// piecesOn returns the resources to request for count instances on one agent. An instance that needs a new shared GPU also needs
// resources for the task that holds the GPU. As a side effect, piecesOn subtracts these holder tasks from s and from the quota.
func piecesOn(s *placement.Site, need *fleet.Need, count int, quota *placement.Allowance) []Piece {
	holders := 0
	for range count {
		holders += step.Rank(s.Room.NeedsHolder(need))
		quota.Take("", &fleet.Need{Part: need.Part, Holder: s.SimulatePart(need).Holder})
	}
	pieces := []Piece{{s.Agent.ID, need.Amounts.Plus(fleet.HolderAmounts()), holders}, {s.Agent.ID, need.Amounts, count - holders}}
	return slices.DeleteFunc(pieces, func(p Piece) bool { return p.Count == 0 })
}

// borrowingHolders is like borrowers, but for shared GPUs that are borrowed. Such a GPU is freed only when all instances on it end.
func (q *Queue) borrowingHolders(match func(*job.Instance) bool) (all []*borrower, ending fleet.Amounts) {
	for _, h := range q.fleet.Holders.ByID {
		idle := len(h.Parts) > 0 && !slices.ContainsFunc(h.Parts, func(i *job.Instance) bool { return !i.Idle })
		if !h.Borrowed || !match(&job.Instance{Agent: h.Agent, Idle: idle}) {
			continue
		}
		b := &borrower{instances: slices.Clone(h.Parts), amounts: fleet.HolderAmounts(), priority: math.MinInt, idle: idle}
		for _, i := range h.Parts {
			e := q.cache.Jobs[i.Job]
			b.priority, b.launched = max(b.priority, e.Spec().Priority), step.Earlier(b.launched, i.Launched)
			if i.Borrowed {
				b.amounts = b.amounts.Plus(fleet.NeedOf(e.TaskOf(i)).Amounts)
			}
		}
		if h.InUse() {
			all = append(all, b)
		} else {
			ending = ending.Plus(b.amounts)
		}
	}
	return all, ending
}
