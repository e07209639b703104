package core

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const unlisted = "the master hasn't listed its agents yet"

// rule is a constraint or an affinity.
type rule struct {
	job.Constraint

	pattern *pattern
	// optional rules match agents without the attribute.
	optional bool
	// broken describes the agents that don't match.
	broken string
}

// rulesOf returns a job's constraints. To run on Windows, or outside the masters' region, a job has to mention that attribute.
func (c *Core) rulesOf(s *job.Spec) []rule {
	rules := c.patterns.compile(s.Constraints)
	home := rule{Constraint: job.Constraint{Attribute: "region", Is: c.region}, optional: true, broken: "in another region"}
	notWindows := c.patterns.compile([]job.Constraint{{Attribute: "os", Unlike: "windows"}})[0]
	for _, implied := range []rule{notWindows, home} {
		if !slices.ContainsFunc(rules, func(r rule) bool { return r.Attribute == implied.Attribute }) {
			rules = append(rules, implied)
		}
	}
	return rules
}

func (p *patterns) compile(constraints []job.Constraint) (rules []rule) {
	for _, c := range constraints {
		r := rule{Constraint: c, optional: c.Unlike != "", broken: "without the attribute " + c.Attribute}
		switch {
		case c.Is != "":
			r.broken = fmt.Sprintf("where %s isn't %.200q", c.Attribute, c.Is) // explain shows no more, and quoting 64 KiB is slow
		case c.Like != "":
			r.broken = fmt.Sprintf("where %s isn't like %q", c.Attribute, c.Like)
		case c.Unlike != "":
			r.broken = fmt.Sprintf("where %s is like %q", c.Attribute, c.Unlike)
		}
		if c.Like+c.Unlike != "" {
			r.pattern = p.get(c)
		}
		rules = append(rules, r)
	}
	return rules
}

func (r *rule) matches(a *Agent) bool {
	value, found := a.Attributes[r.Attribute]
	if !found {
		return r.optional
	}
	return (r.Is == "" || r.Is == value) && (r.pattern == nil || r.pattern.matches(value) == (r.Like != ""))
}

// mismatch describes the first rule that an agent breaks, if any.
func mismatch(rules []rule, a *Agent) string {
	for _, r := range rules {
		if !r.matches(a) {
			return r.broken
		}
	}
	return ""
}

// tally counts instances by the value of an attribute. Without a condition, it's for spread.
type tally struct {
	job.Constraint

	counts map[string]*int
	// open has the counts of the values that can get instances, and least is the lowest of them.
	open         []*int
	least, total int
	// leaving is how many of the total are being replaced, or are ending.
	leaving int
}

func (t *tally) of(value string) *int {
	if t.counts[value] == nil {
		t.counts[value] = new(int)
	}
	return t.counts[value]
}

// admits reports whether a value with n instances can get another.
func (t *tally) admits(n int) bool {
	return (t.MaxPer == 0 || n < t.MaxPer) && (t.GroupBy == 0 || n <= t.least) && (!t.Same || n > 0 || t.total == 0)
}

func (t *tally) refresh() {
	if t.least = math.MaxInt; len(t.open) < t.GroupBy {
		t.least = 0
	}
	for _, n := range t.open {
		t.least = min(t.least, *n)
	}
}

func (t *tally) refusal() string {
	switch {
	case t.Same:
		return fmt.Sprintf("with another %s than the other instances", t.Attribute)
	case t.leaving > 0:
		return fmt.Sprintf("at the limit of %d per %s, which counts old instances until they have ended (a rolling update with max_unavailable ends them first)",
			t.MaxPer, t.Attribute)
	case t.MaxPer > 0:
		return fmt.Sprintf("at the limit of %d per %s", t.MaxPer, t.Attribute)
	}
	return fmt.Sprintf("whose %s has more instances than another (group_by)", t.Attribute)
}

// placer chooses agents for the instances of a job.
type placer struct {
	need   *need
	pools  []Pool
	system bool
	listed bool
	// gang fills the candidates in their order. tight fills those with the fewest GPUs left, which keeps whole agents free for gangs.
	gang, tight bool
	allowance   *allowance
	// candidates are the sites that match. excluded counts the others, by the reason.
	candidates []*candidate
	excluded   map[string]int
	tallies    []*tally

	// residences is nil unless the job has persistent volumes.
	residences *residences

	// The rest is only for jobs with named volumes.
	claims []*claim
	// byMachine has the candidates, and also agents before maintenance, which take only what can't go elsewhere. rejected says why
	// the others take nothing.
	byMachine map[machine][]*candidate
	rejected  map[machine]string
	// exhausted is set once an index without a home has found no place. The others wouldn't either.
	exhausted, explained bool
}

// candidate has what is needed to compare sites without looking anything up.
type candidate struct {
	*site

	// room and total are those of the pool, and need is what an instance takes of it. With a reservation, it returns to that.
	pool        Pool
	room, total *Room
	need        *need
	reservation string

	// chosen is set once it has got an instance.
	full, chosen bool
	affinity     int
	// suspicion is the agent's rank in demand.suspects, or 0.
	suspicion int
	// earlier is how many launches the site had at first.
	earlier int
	// own is the number of instances on the agent, and counts has its number in each tally.
	own    *int
	counts []*int
}

// newPlacer returns a placer that ignores volumes, and instances other than the peers.
func (c *Core) newPlacer(s *job.Spec, sites []*site, peers []*job.Instance) *placer {
	return c.placerFor(s, sites, peers, nil, nil)
}

// placerOf returns a placer for a demand.
func (c *Core) placerOf(e *entry, d *demand, sites []*site) *placer {
	p := c.placerFor(&d.version.Spec, sites, d.peers, e.instances, c.claimsOf(d.version, d.peers, false))
	if !p.gang { // a gang avoids them when it chooses its group of agents
		for _, at := range p.candidates {
			at.suspicion = d.suspects[at.agent.ID]
		}
	}
	return p
}

// placerFor returns a placer. The instances that are present count for max_per until they have ended, even if they aren't peers.
func (c *Core) placerFor(s *job.Spec, sites []*site, peers, present []*job.Instance, claims []*claim) *placer {
	c.budget -= (len(sites)*(1+len(s.Constraints)+len(s.Affinities)+len(s.Spread)) + s.PatternCost()) / looksPerChange
	rules, affinities, byAgent := c.rulesOf(s), c.patterns.compile(s.Affinities), tally{counts: map[string]*int{}}
	for _, i := range peers {
		*byAgent.of(i.Agent)++
	}
	homes := c.residencesOf(s, sites, peers, present, &byAgent)
	p := &placer{need: needOf(&s.Task), system: s.Type == job.System, listed: c.listed, excluded: map[string]int{}, tallies: c.tallies(s, rules, byAgent.counts)}
	p.claims, p.byMachine, p.rejected = claims, map[machine][]*candidate{}, map[machine]string{}
	p.pools, p.residences, p.gang, p.tight = PoolsOf(s), homes, s.Gang, s.Type == job.Batch && s.Task.GPUs > 0
	c.countLeaving(p.tallies, present, peers)
	for _, at := range sites {
		why := mismatch(rules, at.agent)
		switch {
		case len(p.tallies)+len(claims) > 0 && !c.listed: // where the peers are isn't known yet
		case (len(claims) > 0 || homes != nil) && at.agent.Port == 0: // nor whose volumes this agent has
		case why != "":
			p.reject(at.agent, why, why)
		case at.agent.Closed || at.agent.Draining || len(claims) == 0 && c.leaving(at.agent.ID):
			p.reject(at.agent, closed, "that is "+closed)
		case at.agent.Refusal != "":
			p.reject(at.agent, refusing+at.agent.Refusal, refusing+at.agent.Refusal)
		default:
			p.add(at.candidateIn(p.pools, p.need), byAgent.of(at.agent.ID), affinities, c.leaving(at.agent.ID))
		}
	}
	c.chargeMatches()
	return p
}

const closed = "disconnected, deactivated, leaving or refusing tasks"

// reject notes why an agent is no candidate, in words for several agents and for one.
func (p *placer) reject(a *Agent, many, one string) {
	if p.excluded[many]++; len(p.claims) > 0 {
		p.rejected[a.machine()] = one
	}
}

func (c *Core) countLeaving(tallies []*tally, present, peers []*job.Instance) {
	for _, t := range tallies {
		if t.MaxPer == 0 {
			continue
		}
		c.budget -= len(present) / looksPerChange
		for _, i := range without(present, peers) {
			if a := c.agents[i.Agent]; a != nil {
				*t.of(a.Attributes[t.Attribute])++
				t.leaving++
			}
		}
	}
}

func (c *Core) tallies(s *job.Spec, rules []rule, byAgent map[string]*int) (all []*tally) {
	for _, r := range s.Constraints {
		if r.MaxPer > 0 || r.GroupBy > 0 || r.Same {
			all = append(all, &tally{Constraint: r, counts: map[string]*int{}})
		}
	}
	for _, attribute := range s.Spread {
		all = append(all, &tally{Constraint: job.Constraint{Attribute: attribute}, counts: map[string]*int{}})
	}
	for _, t := range all {
		if c.budget -= len(byAgent) / looksPerChange; t.GroupBy > 0 {
			c.findOpen(t, rules)
		}
		for id, n := range byAgent {
			if a := c.agents[id]; a != nil {
				*t.of(a.Attributes[t.Attribute]) += *n
				t.total += *n
			}
		}
		t.refresh()
	}
	return all
}

// findOpen finds the values that can get instances. That takes a look at all agents, even for a single offer.
func (c *Core) findOpen(t *tally, rules []rule) {
	looks := len(c.agents)
	for _, a := range c.agents {
		if value := a.Attributes[t.Attribute]; t.counts[value] == nil && c.usable(a.ID) {
			if looks += len(rules); mismatch(rules, a) == "" {
				t.open = append(t.open, t.of(value))
			}
		}
	}
	c.budget -= looks / looksPerChange
}

func (p *placer) add(at *candidate, own *int, affinities []rule, leaving bool) {
	at.own, at.earlier = own, len(at.Launches)
	for _, r := range affinities {
		if r.matches(at.agent) {
			at.affinity += r.Weight
		}
	}
	for _, t := range p.tallies {
		at.counts = append(at.counts, t.of(at.agent.Attributes[t.Attribute]))
	}
	p.measure(at)
	if m := at.agent.machine(); len(p.claims) > 0 {
		p.byMachine[m] = append(p.byMachine[m], at)
	}
	if leaving {
		p.excluded[closed]++
	} else {
		p.candidates = append(p.candidates, at)
	}
}

func (p *placer) measure(at *candidate) {
	crowded := len(at.Launches) >= maxLaunches || at.ports >= maxLaunchedPorts
	if p.gang { // a trial adds no launches, and must have the same result
		crowded = at.earlier+*at.own >= p.perOffer()
	}
	at.full = crowded || at.room.lacks(p.need) != "" || !p.allowance.admits(at.agent.ID, p.need)
}

// within limits what the placer takes, and takes it from the allowance, too.
func (p *placer) within(a *allowance) *placer {
	if p.allowance = a; a != nil {
		for _, at := range slices.Concat(append(slices.Collect(maps.Values(p.byMachine)), p.candidates)...) {
			p.measure(at)
		}
	}
	return p
}

// occupy notes that an instance has taken its room.
func (p *placer) occupy(at *candidate, i *job.Instance) {
	at.chosen = true
	p.allowance.take(at.agent.ID, p.need)
	for _, cl := range p.claims {
		cl.take(i, at.agent.machine())
	}
	p.exhausted = p.exhausted && len(p.tallies) == 0 // group_by may admit more now
	if at.reservation != "" {                        // it's counted already, but may have taken room from a candidate
		for _, other := range p.candidates {
			if other.site == at.site {
				p.measure(other)
			}
		}
		return
	}
	p.count(at, 1)
	p.measure(at)
}

func (p *placer) count(at *candidate, change int) {
	*at.own += change
	for n, t := range p.tallies {
		*at.counts[n] += change
		t.total += change
		t.refresh()
	}
}

// cost orders candidates by affinity, then by spread, and then by the instances on the agent.
func (p *placer) cost(at *candidate) int64 {
	cost := -int64(at.affinity) << 44
	switch {
	case p.gang:
	case p.tight:
		cost += int64(at.room.amounts[gpus].Float())
	default:
		cost += int64(*at.own)
	}
	for n, t := range p.tallies {
		if t.MaxPer == 0 && !t.Same {
			cost += int64(*at.counts[n]) << 20
		}
	}
	return cost
}

// objector returns a tally that doesn't admit another instance at a candidate, or nil.
func (p *placer) objector(at *candidate) *tally {
	for n, t := range p.tallies {
		if !t.admits(*at.counts[n]) {
			return t
		}
	}
	return nil
}

// best returns where the next instance should go, or nil. Among equals, that is the one with the most CPUs left.
func (p *placer) best() *candidate { return p.bestOf(p.candidates, nil) }

// bestOf is like best. If the job has claims, it takes only candidates that are allowed.
func (p *placer) bestOf(among []*candidate, allowed func(*candidate) bool) (best *candidate) {
	if !p.allowance.admits("", p.need) {
		return nil
	}
	for _, at := range among {
		if at.full || p.system && *at.own > 0 || p.objector(at) != nil || len(p.claims) > 0 && !allowed(at) {
			continue
		}
		if best == nil || p.prefers(at, best) {
			best = at
		}
	}
	return best
}

func (p *placer) prefers(a, b *candidate) bool {
	order := cmp.Or(cmp.Compare(a.suspicion, b.suspicion), cmp.Compare(p.cost(a), p.cost(b)))
	return order < 0 || order == 0 && !p.gang && a.room.amounts[0] > b.room.amounts[0]
}

// obstacle says why a candidate can't take an instance.
func (p *placer) obstacle(at *candidate, objects func(*claim) bool) string {
	switch never, t, n := at.total.lacks(p.need), p.objector(at), slices.IndexFunc(p.claims, objects); {
	case p.system && *at.own > 0:
		return "with an instance already"
	case never != "" && at.pool.Reserved:
		return fmt.Sprintf("without %s reserved for the role %.60s", never, at.pool.Role)
	case never != "":
		return "that will never have " + never
	case t != nil:
		return t.refusal()
	case n < 0 && at.room.lacks(p.need) == "" && p.gang:
		return fmt.Sprintf("with %d instances, the most of a gang", p.perOffer())
	case n < 0:
		return "without " + at.room.lacks(p.need) + " free"
	case len(p.claims[n].found) == 0 && p.claims[n].blocker(at.agent.machine()) != nil:
		return fmt.Sprintf("where another instance writes to the volume %.60q (set shared = true if several may)", p.claims[n].Name)
	default:
		return fmt.Sprintf("without this instance's data of the volume %.60q", p.claims[n].Name)
	}
}

// explain says why best has returned nil.
func (p *placer) explain() string {
	if !p.listed {
		return unlisted
	}
	for _, at := range p.candidates {
		m := at.agent.machine()
		p.excluded[p.obstacle(at, func(cl *claim) bool { return cl.blocker(m) != nil || !cl.allows(-1, m) })]++
	}
	if len(p.excluded) == 0 {
		return "the cluster has no agents"
	}
	var parts []string
	for why, n := range p.excluded {
		parts = append(parts, fmt.Sprintf("%d %.200s", n, why))
	}
	slices.Sort(parts)
	return beginning("no agent fits: "+strings.Join(parts, ", "), 2*maxMessage)
}
