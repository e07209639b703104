package placement

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/mezzo-cluster/mezzo/frameworks/gang"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Allowance limits how much of the free resources a job may take. A nil Allowance has no limit.
type Allowance struct {
	Total fleet.Amounts
	// byAgent has the per-agent limits. Agents without an entry have no limit.
	byAgent map[string]fleet.Amounts
	// shared has the free fraction of each shared GPU that was already deducted from the allowance, by the ID of the GPU's holder task.
	shared map[string]resource.Scalar
}

// Clone returns an independent copy.
func (a *Allowance) Clone() *Allowance {
	if a == nil {
		return nil
	}
	return &Allowance{a.Total, maps.Clone(a.byAgent), maps.Clone(a.shared)}
}

// Admits reports whether the allowance covers a task on an agent. If agent is "", only the total is checked.
func (a *Allowance) Admits(agent string, n *fleet.Need) bool {
	if a == nil {
		return true
	}
	if free, held := a.shared[n.Holder]; held && free < n.Part {
		return false
	}
	left, limited := a.byAgent[agent]
	cost := a.cost(n)
	return a.Total.Covers(cost) && (!limited || left.Covers(cost))
}

// cost returns what a task takes from the allowance. If its GPU fraction needs a new GPU, that includes the task that holds the whole GPU.
func (a *Allowance) cost(n *fleet.Need) fleet.Amounts {
	if _, held := a.shared[n.Holder]; held || n.Part == 0 {
		return n.Amounts
	}
	if n.Holder == "" {
		for _, free := range a.shared {
			if free >= n.Part {
				return n.Amounts
			}
		}
	}
	return n.Amounts.Plus(fleet.HolderAmounts())
}

// Take subtracts a task's need from the allowance.
func (a *Allowance) Take(agent string, n *fleet.Need) {
	if a == nil {
		return
	}
	cost := a.cost(n)
	a.Total = a.Total.Minus(cost)
	if left, limited := a.byAgent[agent]; limited {
		a.byAgent[agent] = left.Minus(cost)
	}
	if n.Holder != "" {
		free, held := a.shared[n.Holder]
		if !held {
			free = fleet.WholeGPU
		}
		a.shared = step.Union(a.shared, map[string]resource.Scalar{n.Holder: free - n.Part})
	}
}

// Fit is the result of a simulated placement, which works on copies of the sites.
type Fit struct {
	// Sites lists the sites that the placement used. They're the originals, not the copies.
	Sites []*Site
	// Missing has the indexes that didn't fit. Explain uses placer to say why.
	Missing []int
	placer  *Placer
	// excludes is set if the job's rules exclude one of the sites that were tried.
	excludes bool
}

// Try simulates placing a job's instances with the given indexes. It assumes that the old instances have ended, except for d.Present.
func (ps *Placers) Try(d *Demand, indexes []int, sites []*Site, allowed *Allowance) (best Fit) {
	s, groups := &d.Version.Spec, [][]*Site{sites}
	excludes := false
	if s.Gang {
		all := ps.ForSpec(s, sites, nil)
		groups, excludes = all.arrange(len(indexes), sites, allowed), all.mismatched
		if others := d.Ranked(sites, 0); len(others) < len(sites) {
			groups = append(ps.ForSpec(s, others, nil).arrange(len(indexes), others, allowed), groups...)
		}
	}
	for n, group := range groups {
		copies := make([]*Site, len(group))
		for at, original := range group {
			copies[at] = original.Fork()
			copies[at].Room.Taken = slices.Clip(original.Room.Taken)
		}
		p := ps.Alone(d.Version, copies, d.Peers, d.Present).Within(allowed.Clone())
		f := Fit{group, p.Fill(s, indexes), p, excludes || p.mismatched}
		ps.Budget -= (len(indexes) - len(f.Missing)) * len(group) / (step.LooksPerChange * step.LooksPerChange)
		if n == 0 || len(f.Missing) < len(best.Missing) {
			best = f
		}
		if len(best.Missing) == 0 {
			break
		}
	}
	return best
}

// Fill places one instance per index, and subtracts its resources from the chosen site. It returns the indexes that don't fit.
func (p *Placer) Fill(s *job.Spec, indexes []int) (left []int) {
	for _, index := range indexes {
		at := p.BestFor(index)
		if at == nil {
			left = append(left, index)
			continue
		}
		i := &job.Instance{ID: fmt.Sprint("instance ", index), Job: s.Name, Index: index, Phase: job.Starting}
		i.GPU = at.SimulatePart(at.Need)
		at.Room.Take(at.Need, i.ID)
		p.Occupy(at, i)
	}
	return left
}

// SimulatePart subtracts a task's GPU fraction, if any, from the site. If that takes a new GPU, the GPU's holder task gets a made-up ID.
func (s *Site) SimulatePart(n *fleet.Need) job.GPUPart {
	part := s.Room.PartFor(n, strconv.Itoa(len(s.Room.Shared))+" on "+s.Agent.ID)
	s.Room.TakePart(part)
	return part
}

// Spare returns what is left for other jobs after a placement.
func (f Fit) Spare() *Allowance {
	left := &Allowance{f.placer.allowance.Total, map[string]fleet.Amounts{}, maps.Clone(f.placer.allowance.shared)}
	for _, at := range f.placer.candidates {
		if at.chosen {
			left.byAgent[at.Agent.ID] = at.Room.Amounts
		}
	}
	return left
}

// Counts returns how many instances were placed on each agent.
func (f Fit) Counts() map[string]int {
	counts := map[string]int{}
	for _, at := range f.placer.candidates {
		if at.taken > 0 {
			counts[at.Agent.ID] += at.taken
		}
	}
	return counts
}

// Constrained reports whether the instances have requirements besides free resources, such as attributes, volumes or specific ports.
func (f Fit) Constrained() bool {
	p := f.placer
	return f.excludes || !p.Uniform() || slices.ContainsFunc(p.tallies, func(t *tally) bool { return t.Same || t.MaxPer > 0 || t.GroupBy != 0 }) ||
		slices.ContainsFunc(p.need.Ports, func(port job.Port) bool { return port.Static != 0 || port.Keep })
}

// LacksQuota reports whether the allowance has no room for another instance.
func (f Fit) LacksQuota() bool { return !f.placer.allowance.Admits("", f.placer.need) }

// Explain says why the first missing index doesn't fit.
func (f Fit) Explain() string { return f.placer.ExplainFor(f.Missing[0]) }

// arrange returns the groups of sites in which to try a gang. Each group is sorted in the order in which it should be filled.
func (p *Placer) arrange(size int, all []*Site, allowed *Allowance) (groups [][]*Site) {
	var places []gang.Place[*Site]
	slices.SortStableFunc(p.candidates, compareImages) // among agents that fit equally many instances, prefer those with the images
	for _, at := range p.candidates {
		place := gang.Place[*Site]{Agent: at.Site, Room: p.capacity(at, allowed)}
		for _, t := range p.tallies {
			if t.Same {
				place.Group += at.Agent.Attributes[t.Attribute] + "\x00"
			}
		}
		places = append(places, place)
	}
	for _, group := range gang.Arrange(places, size) {
		sites := make([]*Site, len(group))
		for n, place := range group {
			sites[n] = place.Agent
		}
		groups = append(groups, sites)
	}
	if len(groups) == 0 { // return all sites, so that a placer can explain why none fits
		return [][]*Site{all}
	}
	return groups
}

// perOffer returns how many of a gang's instances one offer can launch. That is also the gang's limit per agent.
func (p *Placer) perOffer() int { return min(maxLaunches, maxLaunchedPorts/max(1, len(p.need.Ports))) }

// capacity returns how many instances fit on a candidate, regardless of how many go to other candidates.
func (p *Placer) capacity(at *Candidate, allowed *Allowance) int {
	most, room := p.perOffer(), at.Room.Amounts
	if allowed != nil {
		if left, limited := allowed.byAgent[at.Agent.ID]; limited {
			room = room.Minus(room.Minus(left))
		}
	}
	for n, amount := range p.need.Amounts {
		if amount > 0 {
			most = min(most, int(room[n]/amount))
		}
	}
	for _, t := range p.tallies {
		if t.MaxPer > 0 {
			most = min(most, t.MaxPer)
		}
	}
	if slices.ContainsFunc(p.need.Ports, func(port job.Port) bool { return port.Static != 0 }) {
		most = min(most, step.Rank(!at.full))
	}
	return most
}
