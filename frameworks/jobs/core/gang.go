package core

import (
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/gang"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	restarting    = "its gang starts again"
	waitingForOld = "waiting for its old instances to end"
	// maxBroken is how often the pause after a failed promise doubles.
	maxBroken = 5
)

// reviewGang keeps a gang whole: all its instances run or have succeeded, or else all end. That also repairs a start or a preemption
// during which the scheduler was killed.
func (c *Core) reviewGang(e *entry, v *job.Version, own []*job.Instance) {
	run, size := e.LastRun(), *v.Spec.Count
	if count(own, live)+run.Succeeded == size {
		return
	}
	for _, i := range own {
		c.dismiss(i, restarting)
	}
	run.Succeeded, e.Wanted = 0, size
	c.demand(e, &demand{version: v, indexes: freeIndexes(nil, 0, size, nil)})
}

// countMember notes how an instance of a gang has ended. The others usually fail with it, and that doesn't count.
func (c *Core) countMember(e *entry, i *job.Instance) {
	run := e.LastRun()
	if i.Phase == job.Succeeded {
		run.Succeeded++
		return
	}
	run.Failures += rankOf(i.Phase == job.Failed)
	why, over := restarting, i.Phase == job.Failed && run.Failures > e.spec().Restart.RetryLimit()
	if over {
		why = "its gang has failed"
	}
	for _, other := range e.instances {
		if live(other) {
			c.dismissNow(other, why)
		} else if other.Phase.Active() && i.Phase == job.Failed {
			c.edit(other)
			other.Dismissed = true
		}
	}
	if over {
		c.endRun(e, job.Failed, fmt.Sprintf("attempt %d of the gang failed in instance %d: %s", run.Failures, i.Index, i.Message))
	}
}

// judgeGang says why a gang waits, and notes whether it's worth holding offers, or booking room.
func (c *Core) judgeGang(e *entry, d *demand) string {
	if !c.listed {
		return unlisted
	}
	size := len(d.indexes)
	sites, quota := c.present()
	now := c.try(d, d.indexes, sites, quota)
	if len(now.missing) > 0 {
		if why := c.neverFits(d); why != "" {
			d.hopeless = true
			return why
		}
	}
	allowed := c.allowanceOf(e, &d.version.Spec)
	switch room := size - len(now.missing); {
	case len(e.instances) > 0:
		return waitingForOld
	case room < size && !now.placer.allowance.total.covers(now.placer.need.amounts):
		return fmt.Sprintf("all %d instances must start together, and the team's quota has room for %d", size, room)
	case room < size:
		return fmt.Sprintf("all %d instances must start together, and there is room for %d", size, room)
	case c.booking != nil && allowed != nil && len(c.try(d, d.indexes, sites, allowed).missing) > 0:
		return c.keptFor()
	}
	d.gathers = true
	if len(d.ranked(now.sites, 0)) == len(now.sites) && c.awaitsOthers(e, d) {
		d.tolerated = 0
	}
	return job.WaitingForOffers
}

// neverFits says why a gang wouldn't even fit an idle cluster, if so.
func (c *Core) neverFits(d *demand) string {
	sites, size := c.vacancies(), len(d.indexes)
	for _, s := range sites {
		s.room = s.agent.Total
	}
	f := c.try(d, d.indexes, sites, &allowance{total: c.limit})
	switch room := size - len(f.missing); {
	case room == size:
		return ""
	case !f.placer.allowance.total.covers(f.placer.need.amounts):
		return fmt.Sprintf("the gang can never start: the team's quota allows only %d of its %d instances", room, size)
	case len(f.sites) < len(sites) && room > 0:
		return fmt.Sprintf("the gang can never start on these agents: the active ones that it can use together have room for only %d of its %d instances", room, size)
	default:
		return fmt.Sprintf("the gang can never start on these agents: they have room for only %d of its %d instances; %s", room, size, f.placer.explainFor(f.missing[0]))
	}
}

// arrange returns the groups of sites in which to try a gang, each in the order in which to fill it.
func (p *placer) arrange(size int, all []*site, allowed *allowance) (groups [][]*site) {
	var places []gang.Place[*site]
	for _, at := range p.candidates {
		place := gang.Place[*site]{Agent: at.site, Room: p.capacity(at, allowed)}
		for _, t := range p.tallies {
			if t.Same {
				place.Group += at.agent.Attributes[t.Attribute] + "\x00"
			}
		}
		places = append(places, place)
	}
	for _, group := range gang.Arrange(places, size) {
		sites := make([]*site, len(group))
		for n, place := range group {
			sites[n] = place.Agent
		}
		groups = append(groups, sites)
	}
	if len(groups) == 0 { // a placer can say what is wrong with them
		return [][]*site{all}
	}
	return groups
}

// perOffer returns how many instances of a gang can go into one offer, and so onto one agent.
func (p *placer) perOffer() int { return min(maxLaunches, maxLaunchedPorts/max(1, len(p.need.ports))) }

// capacity returns how many instances fit on a candidate, whatever the others get.
func (p *placer) capacity(at *candidate, allowed *allowance) int {
	most, room := p.perOffer(), at.room.amounts
	if allowed != nil {
		if left, limited := allowed.byAgent[at.agent.ID]; limited {
			room = room.minus(room.minus(left))
		}
	}
	for n, amount := range p.need.amounts {
		if amount > 0 {
			most = min(most, int(room[n]/amount))
		}
	}
	for _, t := range p.tallies {
		if t.MaxPer > 0 {
			most = min(most, t.MaxPer)
		}
	}
	if slices.ContainsFunc(p.need.ports, func(port job.Port) bool { return port.Static != 0 }) {
		most = min(most, rankOf(!at.full))
	}
	return most
}

// placeGang launches a whole gang, or else holds the offers that it can use, if it's its turn.
func (c *Core) placeGang(e *entry, d *demand) {
	if len(d.indexes) == 0 || d.hopeless || len(e.instances) > 0 || c.launchGang(e, d, d.acceptable(c.offers)) || e != c.gatherer || !c.holding {
		return
	}
	s, useful := &d.version.Spec, map[*site]bool{}
	for _, at := range c.newPlacer(s, c.offers, nil).within(c.allowanceOf(e, s)).candidates {
		useful[at.site] = !at.full && len(at.Launches) == 0
	}
	c.offers = slices.DeleteFunc(c.offers, func(at *site) bool {
		if useful[at] {
			c.held = append(c.held, at)
		}
		return useful[at]
	})
}

// launchGang adds all instances to the launches of some sites, or none.
func (c *Core) launchGang(e *entry, d *demand, sites []*site) bool {
	allowed := c.allowanceOf(e, &d.version.Spec)
	f := c.try(d, d.indexes, sites, allowed)
	if len(f.missing) > 0 || c.unsent+c.launched >= maxLaunched {
		return false
	}
	p, peers := c.placerOf(e, d, f.sites).within(allowed), make([]job.Instance, len(d.indexes))
	size := sizeOf([]*job.Version{d.version}) + e.Rendering(d.version.Revision).Size() + len(peers)*(len(e.Name)+itemSize)
	for len(d.indexes) > 0 {
		at := p.bestFor(d.indexes[0]) // as in the trial
		i := c.launch(e, d, at, size)
		p.occupy(at, i)
		peers[i.Index], at.Launches[len(at.Launches)-1].Peers = *i, peers
	}
	c.launched, c.budget = c.launched+size*len(peers), c.budget-len(peers)
	if e == c.gatherer {
		c.gatherer, c.holding, c.hold = nil, false, gang.Hold{}
	}
	return true
}

// watchHold starts and ends the holding of offers. It returns whether the jobs should choose from the held ones again.
func (c *Core) watchHold() (again bool) {
	c.watchPromises()
	was := c.holding
	if c.holding = false; c.gatherer == nil || !c.gatherer.wanting() || len(c.promised) > 0 {
		c.hold.Stop()
		return true
	}
	c.holding = c.hold.Keeps(c.now, float64(crc32.ChecksumIEEE([]byte(c.seed+c.now.String())))/math.MaxUint32)
	c.out.Revive, c.out.Wake = c.out.Revive || c.holding && !was, earlier(c.out.Wake, c.hold.Until)
	if due := c.hold.Began.Add(gang.Period / 2); c.holding && c.limit != unlimited() && len(c.held) > 0 {
		if c.now.Before(due) {
			c.out.Wake = earlier(c.out.Wake, due)
		} else {
			c.promise(c.gatherer)
		}
	}
	return !c.holding // as it is after a promise
}

// promise launches a gang on agents that haven't all been offered. Offers count toward a quota, and one large agent's can use up all of it,
// so a team with a quota may never hold enough at once. Each instance is then sent with the next offer of its agent.
func (c *Core) promise(e *entry) {
	sites := c.vacancies()
	if len(e.instances) > 0 || !c.launchGang(e, e.demands[0], sites) {
		return
	}
	for _, s := range sites {
		if len(s.Launches) > 0 {
			c.promised[s.agent.ID] = s.Launches
		}
	}
	c.promisedUntil, c.out.Revive = c.now.Add(patience), true
	c.out.Wake = earlier(c.out.Wake, c.promisedUntil)
}

// deliver puts promised launches into the offers of their agents.
func (c *Core) deliver() {
	if len(c.promised) == 0 {
		return
	}
	for _, s := range c.offers {
		left := slices.DeleteFunc(c.promised[s.agent.ID], func(l Launch) bool {
			n := needOf(&l.Version.Spec.Task)
			n.ports = nil
			for _, number := range l.Instance.PortNumbers() {
				n.ports = append(n.ports, job.Port{Static: number})
			}
			if s.room.lacks(n) != "" {
				return false
			}
			s.room.take(n, l.Instance.ID)
			s.Launches = append(s.Launches, l)
			return true
		})
		if c.promised[s.agent.ID] = left; len(left) == 0 {
			delete(c.promised, s.agent.ID)
		}
	}
	if len(c.promised) == 0 {
		c.broken = 0
	}
}

// watchPromises gives up launches whose offers don't come, or whose gang is ending. The gang then returns to the queue.
func (c *Core) watchPromises() {
	if len(c.promised) == 0 {
		return
	}
	launches := slices.Concat(sorted(c.promised)...)
	if i := c.instances[launches[0].Instance.ID]; i != nil && live(i) && c.now.Before(c.promisedUntil) {
		c.out.Wake = earlier(c.out.Wake, c.promisedUntil)
		return
	}
	for _, l := range launches {
		if i := c.instances[l.Instance.ID]; i != nil {
			c.edit(i)
			i.Dismissed, i.Message = true, "its agent wasn't offered in time"
			c.unsettle(i)
			c.end(i, job.Stopped)
		}
	}
	clear(c.promised)
	c.hold, c.broken = gang.Hold{Until: c.now.Add(patience << c.broken)}, min(c.broken+1, maxBroken)
}

// takeHeld returns the held offers to the others. An agent that has another offer by now is given back, so that the master joins them.
func (c *Core) takeHeld() {
	again := map[string]bool{}
	if len(c.held) > 0 {
		known := map[string]bool{}
		for _, s := range c.held {
			known[s.agent.ID] = true
		}
		for _, s := range c.offers {
			again[s.agent.ID] = again[s.agent.ID] || known[s.agent.ID] && s.room.amounts != amounts{} // not for another role
		}
	}
	c.offers, c.held = slices.DeleteFunc(append(c.held, c.offers...), func(s *site) bool {
		if s.Again = again[s.agent.ID]; s.Again {
			c.answer(s)
		}
		return s.Again
	}), nil
}

// queueState is what the core knows about the queue and gangs. None of it is stored.
type queueState struct {
	// limit is the team's quota, others what other frameworks use of each agent, and freed what the team no longer does; see findOthers.
	limit         amounts
	others, freed map[string]amounts
	// unused is what was left of the limit at the last list, and share what other frameworks leave of it.
	unused, share amounts
	presentSites  []*site
	presentQuota  *allowance

	booking *booking
	// replan is set if the booking may be out of date, and overtaken if a job behind the head can't rely on it.
	replan, overtaken bool
	planned           time.Time
	// ranked is set while a job has a negative priority, so that the default one means something, too.
	ranked bool

	// gatherer is the gang that has room, and only lacks offers. While holding is set, it keeps them in held.
	gatherer *entry
	hold     gang.Hold
	holding  bool
	held     []*site

	// promised has launches by agent; see promise.
	promised      map[string][]Launch
	promisedUntil time.Time
	broken        int // promises in a row
}
