package placement

import (
	"cmp"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/packing"
)

// SizeOf converts a task's resource needs to the amounts that matter for packing: CPUs, memory and GPUs.
func SizeOf(n *fleet.Need) packing.Size {
	size := sizeOf(n.Amounts)
	size.GPUs += int64(n.Part)
	return size
}

func sizeOf(a fleet.Amounts) packing.Size {
	return packing.Size{CPUs: int64(a[0]), Mem: int64(a[fleet.Mem]), GPUs: int64(a[fleet.GPUs])}
}

// growthOn returns how much an instance adds to a candidate's fragmentation. The result is cached until the candidate's room changes.
func (p *Placer) growthOn(at *Candidate) float64 {
	if at.growth == nil {
		m := packing.Machine{Total: sizeOf(at.total.Amounts), Free: sizeOf(at.Room.Amounts)}
		for _, gpu := range at.Room.Shared {
			if gpu.Suits(p.need) {
				m.Shared = append(m.Shared, int64(gpu.Free))
			}
		}
		at.growth = new(p.workload.Growth(m, p.size))
	}
	return *at.growth
}

// comparePacking orders candidates for GPU packing. It prefers the candidate that keeps borrowing and non-borrowing instances apart, then
// the one that adds the least fragmentation. Ties go to the fuller machine, then to the smaller one, so that large machines stay free.
func (p *Placer) comparePacking(a, b *Candidate) int {
	if !a.hasGPUs || !b.hasGPUs {
		return 0
	}
	return cmp.Or(
		step.Rank(p.mixes(a))-step.Rank(p.mixes(b)),
		cmp.Compare(p.growthOn(a), p.growthOn(b)),
		cmp.Compare(a.Room.Amounts[fleet.GPUs], b.Room.Amounts[fleet.GPUs]),
		cmp.Compare(a.total.Amounts[0], b.total.Amounts[0]),
	)
}

// Awaited is the best known agent for some pending instances. They wait for an offer from this agent, or from an equally good one.
type Awaited struct {
	Agent string

	at   *Candidate
	cost int64
}

// Await returns an Awaited for the given candidate. It returns nil if any offer is good enough, which is the case if no
// candidate has GPUs and waiting wouldn't avoid an image pull.
func (p *Placer) Await(best *Candidate) *Awaited {
	matters := func(at *Candidate) bool {
		return at.hasGPUs || compareImages(best, at) < 0 || best.pulled && !at.pulled
	}
	if best == nil || p.system || !slices.ContainsFunc(p.candidates, matters) {
		return nil
	}
	p.growthOn(best)
	return &Awaited{best.Agent.ID, best, p.cost(best)}
}

// expect makes the placer skip offers that are worse than the agent it's waiting for. It does nothing once that agent's
// offer has arrived, even if the offer has fewer resources than expected.
func (p *Placer) expect(a *Awaited, offers []*Site) {
	if a != nil && !slices.ContainsFunc(offers, func(s *Site) bool { return s.Agent.ID == a.Agent }) {
		p.awaited = a
	}
}

// awaitsBetter reports whether a candidate is worse than the awaited agent.
func (p *Placer) awaitsBetter(at *Candidate) bool {
	a := p.awaited
	return a != nil && cmp.Or(cmp.Compare(p.cost(at), a.cost), p.comparePacking(at, a.at), compareImages(at, a.at)) > 0
}
