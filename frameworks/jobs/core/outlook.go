package core

import (
	"maps"
	"math"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// amounts has a number for each of amountNames.
type amounts [len(amountNames)]resource.Scalar

func (a amounts) plus(b amounts) amounts {
	for n := range a {
		a[n] += b[n]
	}
	return a
}

// minus stops at 0.
func (a amounts) minus(b amounts) amounts {
	for n := range a {
		a[n] = max(0, a[n]-b[n])
	}
	return a
}

func (a amounts) covers(b amounts) bool { return b.minus(a) == amounts{} }

func unlimited() (all amounts) {
	for n := range all {
		all[n] = math.MaxInt64 / 2
	}
	return all
}

// SetLimit notes the quota of the team's role, and how much of it is unused, by the names of resources. It takes effect with the next list of
// agents.
func (c *Core) SetLimit(limits, unused map[string]float64) {
	c.limit, c.unused = limitOf(limits), limitOf(unused)
}

func limitOf(limits map[string]float64) amounts {
	all := unlimited()
	for n, name := range amountNames {
		if limit, found := limits[name]; found {
			all[n], _ = resource.ParseScalar(max(0, limit)) // the master has checked it
		}
	}
	return all
}

// allowance limits what a job may take of the room that it finds. A nil one allows everything.
type allowance struct {
	total amounts
	// byAgent has only the agents with a limit.
	byAgent map[string]amounts
}

func (a *allowance) clone() *allowance {
	if a == nil {
		return nil
	}
	return &allowance{a.total, maps.Clone(a.byAgent)}
}

func (a *allowance) admits(agent string, n *need) bool {
	if a == nil {
		return true
	}
	left, limited := a.byAgent[agent]
	return a.total.covers(n.amounts) && (!limited || left.covers(n.amounts))
}

func (a *allowance) take(agent string, n *need) {
	if a == nil {
		return
	}
	a.total = a.total.minus(n.amounts)
	if left, limited := a.byAgent[agent]; limited {
		a.byAgent[agent] = left.minus(n.amounts)
	}
}

// occupant is an instance, and what it takes of its agent.
type occupant struct {
	*job.Instance

	spec *job.Spec
	need *need
}

// occupantsOf returns a job's instances. It leaves out those that may use other pools, so they count like other teams' tasks.
func occupantsOf(e *entry, instances []*job.Instance) (all []occupant) {
	var previous occupant
	for _, i := range instances {
		o := occupant{i, previous.spec, previous.need}
		if previous.Instance == nil || previous.Revision != i.Revision {
			o.spec = &e.VersionOf(i).Spec
			o.need = needOf(&o.spec.Task)
		}
		if previous = o; len(o.spec.Roles) == 0 && i.Reservation == "" {
			all = append(all, o)
		}
	}
	return all
}

func (e *entry) occupants() []occupant {
	active, _ := split(e.instances, func(i *job.Instance) bool { return i.Phase.Active() })
	return occupantsOf(e, active)
}

// Listing notes that a list of agents is about to be requested.
func (c *Core) Listing() { clear(c.freed) }

// noteFreed remembers an instance that has ended, because the next list of agents may still count it.
func (c *Core) noteFreed(e *entry, i *job.Instance) {
	for _, o := range occupantsOf(e, []*job.Instance{i}) {
		c.freed[i.Agent] = c.freed[i.Agent].plus(o.need.amounts)
	}
}

// findOthers works out how much of each listed agent, and of the quota, other frameworks use. The core knows its own instances better than the list does,
// which is seconds old by the time of the next.
func (c *Core) findOthers() {
	for _, e := range c.jobs {
		for _, o := range e.occupants() {
			c.freed[o.Agent] = c.freed[o.Agent].plus(o.need.amounts)
		}
	}
	left := c.unused
	for _, own := range c.freed {
		left = left.plus(own)
	}
	c.share = c.limit.minus(c.limit.minus(left))
	clear(c.others)
	for id, a := range c.agents {
		c.others[id] = a.Total.amounts.minus(a.Free.amounts).minus(c.freed[id])
	}
	clear(c.freed)
}

// outlook returns the room on each agent, and what is left of the quota, if the team had only some of its instances.
func (c *Core) outlook(staying []occupant) ([]*site, *allowance) {
	sites, byID, quota := c.vacancies(), make(map[string]*site, len(c.agents)), &allowance{total: c.share}
	for _, s := range sites {
		s.room, byID[s.agent.ID] = Room{amounts: s.agent.Total.amounts.minus(c.others[s.agent.ID]), ports: s.agent.Total.ports}, s
	}
	for _, o := range staying {
		s := byID[o.Agent]
		if quota.take(o.Agent, o.need); s == nil {
			continue
		}
		s.room.amounts = s.room.amounts.minus(o.need.amounts)
		for _, p := range o.need.ports {
			if p.Static != 0 {
				s.room.taken = append(s.room.taken, p.Static)
			}
		}
	}
	c.budget -= len(staying) / looksPerChange
	return sites, quota
}

// present returns the outlook with all instances. Callers share it during a step, and must not modify it.
func (c *Core) present() ([]*site, *allowance) {
	if c.presentSites == nil {
		c.presentSites, c.presentQuota = c.outlook(c.allOccupants())
	}
	return c.presentSites, c.presentQuota
}

func (c *Core) allOccupants() (all []occupant) {
	for _, e := range c.jobs {
		all = append(all, e.occupants()...)
	}
	return all
}

// fit is a placement that was tried on copies of some sites.
type fit struct {
	// sites are the originals of the group that was used.
	sites []*site
	// missing has the indexes that didn't fit, and placer can say why.
	missing []int
	placer  *placer
}

// try places some indexes of a demand, as if the job's old instances had ended, except for d.present.
func (c *Core) try(d *demand, indexes []int, sites []*site, allowed *allowance) (best fit) {
	s, groups := &d.version.Spec, [][]*site{sites}
	if s.Gang {
		groups = c.newPlacer(s, sites, nil).arrange(len(indexes), sites, allowed)
		if others := d.ranked(sites, 0); len(others) < len(sites) {
			groups = append(c.newPlacer(s, others, nil).arrange(len(indexes), others, allowed), groups...)
		}
	}
	for n, group := range groups {
		copies := make([]*site, len(group))
		for at, original := range group {
			copies[at] = original.fork()
			copies[at].room.taken = slices.Clip(original.room.taken)
		}
		p := c.placerFor(s, copies, d.peers, d.present, c.claimsOf(d.version, d.peers, true)).within(allowed.clone())
		f := fit{group, p.fill(s, indexes), p}
		c.budget -= (len(indexes) - len(f.missing)) * len(group) / (looksPerChange * looksPerChange)
		if n == 0 || len(f.missing) < len(best.missing) {
			best = f
		}
		if len(best.missing) == 0 {
			break
		}
	}
	return best
}

// spare returns what others could take beside a placement.
func (f fit) spare() *allowance {
	left := &allowance{f.placer.allowance.total, map[string]amounts{}}
	for _, at := range f.placer.candidates {
		if at.chosen {
			left.byAgent[at.agent.ID] = at.room.amounts
		}
	}
	return left
}
