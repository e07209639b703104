// Package placement chooses agents for instances, or explains why none fits. It modifies only the sites that it's given, never a job.
package placement

import (
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/packing"
)

// Placers creates a Placer for each placement.
type Placers struct {
	*step.State

	// Workload is the mix of GPU tasks for which placers minimize fragmentation.
	Workload packing.Workload
	// GPUUsers records the agents where the team uses GPUs, so that instances on borrowed GPUs can be kept apart from the others.
	// An instance that has ended stays in GPUUsers until the next agent list arrives.
	GPUUsers GPUUsers
	Images   Images

	fleet   *fleet.Fleet
	volumes *volume.Volumes
}

// New returns the placers for a fleet.
func New(s *step.State, fl *fleet.Fleet, vs *volume.Volumes) *Placers {
	return &Placers{State: s, Images: Images{}, fleet: fl, volumes: vs}
}

// Placer chooses agents for the instances of a job.
type Placer struct {
	need   *fleet.Need
	pools  []fleet.Pool
	system bool
	listed bool
	// gang and batch describe the job. For a gang, the placer fills equal-cost candidates in order.
	gang, batch bool
	// size and workload are the inputs for GPU packing. awaited, if set, is the best known agent; offers from worse agents are skipped.
	size     packing.Size
	workload packing.Workload
	awaited  *Awaited
	gpuUsers *GPUUsers
	// mismatched is set if the job's rules exclude a site.
	mismatched bool
	allowance  *Allowance
	// candidates are the sites that match. excluded counts the other sites, by reason.
	candidates []*Candidate
	excluded   map[string]int
	tallies    []*tally

	perMachine int
	ports      portRules
	returns    map[int]Return

	// residences is nil unless the job has persistent volumes.
	residences *residences

	// The remaining fields are only for jobs with named volumes.
	claims []*volume.Claim
	// byMachine indexes the candidates by machine. It also includes agents with upcoming maintenance, because they still
	// take instances that can't run elsewhere. rejected maps each of the other machines to the reason why it was excluded.
	byMachine map[fleet.Machine][]*Candidate
	rejected  map[fleet.Machine]string
	// exhausted is set once an instance that isn't tied to a machine fails to fit. No other such instance will fit either.
	exhausted, explained bool
}

// Candidate is a site, plus precomputed data for comparing it with other sites.
type Candidate struct {
	*Site

	// Room and total are the free and total resources in Pool. Need is what one instance needs. Reservation is the ID
	// of an existing reservation that the instance must use, if any.
	Pool        fleet.Pool
	Room, total *fleet.Room
	Need        *fleet.Need
	Reservation string

	// chosen is set once the candidate has received an instance.
	full, chosen bool
	hasGPUs      bool
	affinity     int
	// taken counts the instances that the placer has put on this candidate.
	taken int
	// misses counts the preferred ports that the candidate lacks.
	misses int
	// lacksImage is true if the agent probably has to pull one of the job's images. pulled is the agent's entry in Demand.Pulled.
	lacksImage, pulled bool
	// growth caches how much GPU fragmentation one more instance would add. It's nil until Placer.growthOn computes it.
	growth *float64
	// Suspicion is nonzero if the job has just failed on this agent. The value comes from Demand.Suspects, and higher is worse.
	Suspicion int
	// earlier is how many launches the site had before this placement.
	earlier int
	// own counts the job's instances on the agent. counts[n] points to the counter in Placer.tallies[n] for this agent's attribute value.
	own    *int
	counts []*int
	// members is nil unless the job has member instances; see Members.
	members *int
}

const closed = "disconnected, deactivated, leaving or refusing tasks (`mezzo status` says why)"

const refusing = "refusing new tasks: "

// ForSpec returns a placer that ignores volumes. It counts only the instances in the peers argument.
func (ps *Placers) ForSpec(s *job.Spec, sites []*Site, peers []*job.Instance) *Placer {
	return ps.placerFor(s, sites, peers, nil, nil)
}

// Alone returns a placer that treats the peers as the job's only instances. Instances in the present slice still count toward max_per.
func (ps *Placers) Alone(v *job.Version, sites []*Site, peers, present []*job.Instance) *Placer {
	return ps.placerFor(&v.Spec, sites, peers, present, ps.volumes.ClaimsOf(v, peers, true))
}

// ForPlan is like Alone, but chooses agents for new local volumes as a real launch would. Call AssumeHomes after Placer.Fill.
func (ps *Placers) ForPlan(v *job.Version, sites []*Site, peers []*job.Instance) *Placer {
	return ps.placerFor(&v.Spec, sites, peers, nil, ps.volumes.PlannedClaimsOf(v, peers))
}

// AssumeHomes records the agents that p chose for new local volumes, so that later placers in the same plan see the volumes as existing.
func (ps *Placers) AssumeHomes(p *Placer) { ps.volumes.AssumeHomes(p.claims) }

// ForDemand returns a placer for a demand, given the job's current instances.
func (ps *Placers) ForDemand(d *Demand, sites []*Site, instances []*job.Instance) *Placer {
	p := ps.placerFor(&d.Version.Spec, sites, d.Peers, instances, ps.volumes.ClaimsOf(d.Version, d.Peers, false))
	if d.Version.HasMembers() {
		ps.countMembers(p, d)
	}
	p.returns = d.Returns
	p.expect(d.Awaited, sites)
	if !p.gang { // a gang avoids suspect agents earlier, by filtering its offers
		for _, at := range p.candidates {
			at.Suspicion, at.pulled = d.Suspects[at.Agent.ID], d.Pulled[at.Agent.ID]
		}
	}
	return p
}

// placerFor returns a placer. The present argument lists instances that count toward max_per until they end, even if they aren't peers.
func (ps *Placers) placerFor(s *job.Spec, sites []*Site, peers, present []*job.Instance, claims []*volume.Claim) *Placer {
	ps.Look(len(sites)*(1+len(s.Constraints)+len(s.Affinities)+len(s.Spread)) + s.PatternCost())
	rules, affinities, byAgent := ps.fleet.RulesOf(s), ps.fleet.AffinitiesOf(s), tally{counts: map[string]*int{}}
	for _, i := range peers {
		*byAgent.of(i.Agent)++
	}
	homes := ps.residencesOf(s, sites, peers, present, &byAgent)
	p := &Placer{need: fleet.NeedOf(&s.Task), system: s.Type == job.System, listed: ps.fleet.Listed, excluded: map[string]int{}, tallies: ps.tallies(s, rules, byAgent.counts)}
	p.claims, p.byMachine, p.rejected = claims, map[fleet.Machine][]*Candidate{}, map[fleet.Machine]string{}
	p.pools, p.residences, p.gang, p.batch = fleet.PoolsOf(s), homes, s.Gang, s.Type == job.Batch
	p.size, p.workload = SizeOf(p.need), ps.Workload
	p.need.Preemptible = s.Preemptible
	p.gpuUsers = &ps.GPUUsers
	p.ports = ps.portRulesOf(s, p, rules)
	ps.countLeaving(p.tallies, present, peers)
	for _, at := range sites {
		why := fleet.Mismatch(rules, at.Agent)
		switch {
		case len(p.tallies)+len(claims) > 0 && !ps.fleet.Listed: // the peers' locations aren't known yet
		case !ps.fleet.Listed && s.Task.KeepsPorts(): // the agents' ports aren't known yet
		case (len(claims) > 0 || homes != nil) && at.Agent.Port == 0: // this agent's volumes aren't known yet
		case why != "":
			p.mismatched = true
			p.reject(at.Agent, why, why)
		case at.Agent.Closed || at.Agent.Draining || len(claims) == 0 && ps.fleet.Leaving(at.Agent.ID):
			p.reject(at.Agent, closed, "that is "+closed)
		case at.Agent.Refusal != "":
			p.reject(at.Agent, refusing+at.Agent.Refusal, refusing+at.Agent.Refusal)
		default:
			p.add(p.candidateAt(at), byAgent.of(at.Agent.ID), affinities, ps.fleet.Leaving(at.Agent.ID))
		}
	}
	withImages := s.Task.WithImages()
	for _, at := range p.candidates {
		at.lacksImage = slices.ContainsFunc(withImages, func(t *job.Task) bool { return !ps.Images[imageOn{t.ExactImage(), at.Agent.ID}] })
	}
	ps.fleet.ChargeMatches()
	return p
}

// reject records why an agent isn't a candidate. The reason comes in two wordings: one for many agents, and one for a single agent.
func (p *Placer) reject(a *fleet.Agent, many, one string) {
	if p.excluded[many]++; len(p.claims) > 0 {
		p.rejected[a.Machine()] = one
	}
}

func (p *Placer) add(at *Candidate, own *int, affinities []fleet.Rule, leaving bool) {
	at.own, at.earlier, at.hasGPUs = own, len(at.Launches), at.Agent.Total.Amounts[fleet.GPUs] > 0
	for _, r := range affinities {
		if r.Matches(at.Agent) {
			at.affinity += r.Weight
		}
	}
	for _, t := range p.tallies {
		at.counts = append(at.counts, t.of(at.Agent.Attributes[t.Attribute]))
	}
	p.measure(at)
	if m := at.Agent.Machine(); len(p.claims) > 0 {
		p.byMachine[m] = append(p.byMachine[m], at)
	}
	if leaving {
		p.excluded[closed]++
	} else {
		p.candidates = append(p.candidates, at)
	}
}

func (p *Placer) measure(at *Candidate) {
	crowded := len(at.Launches) >= maxLaunches || at.Ports >= maxLaunchedPorts
	if p.gang { // a simulated placement adds nothing to at.Launches, so count instances to get the same result as a real one
		crowded = at.earlier+*at.own >= p.perOffer()
	}
	var elsewhere []int
	if len(p.claims) == 0 { // with volumes, the ports available on other agents differ per instance, so they're checked later
		elsewhere = p.ports.offered
	}
	at.misses, at.growth = at.Room.Misses(at.Need), nil
	allowed := p.allowance == nil || p.allowance.Admits(at.Agent.ID, p.need.On(at.Room.PartFor(p.need, "").Holder))
	at.full = crowded || at.Room.Lacks(p.need) != "" || p.missingPort(at, elsewhere).Number != 0 || !allowed
}

// Trusting makes the placer assume that the agents still have their volumes. Don't use such a placer for real launches.
func (p *Placer) Trusting() *Placer {
	for _, cl := range p.claims {
		cl.Trust()
	}
	return p
}

// Unchecked reports whether the placer waits for an agent to confirm that it still has a volume.
func (p *Placer) Unchecked() bool { return slices.ContainsFunc(p.claims, (*volume.Claim).Unchecked) }

// Within limits the placer to an allowance, and deducts each placed instance from that allowance.
func (p *Placer) Within(a *Allowance) *Placer {
	if p.allowance = a; a != nil {
		for _, at := range slices.Concat(append(slices.Collect(maps.Values(p.byMachine)), p.candidates)...) {
			p.measure(at)
		}
	}
	return p
}

// Occupy records that an instance has been placed on a candidate.
func (p *Placer) Occupy(at *Candidate, i *job.Instance) {
	at.chosen, at.taken = true, at.taken+1
	if at.members != nil && p.Homeless(i.Index) {
		*at.members++
	}
	p.allowance.Take(at.Agent.ID, p.need.On(i.GPU.Holder))
	for _, cl := range p.claims {
		cl.Take(i, at.Agent.Machine())
	}
	p.exhausted = p.exhausted && len(p.tallies) == 0 // after a placement, a group_by constraint may allow instances that didn't fit
	if at.Reservation != "" {                        // residencesOf already counted this instance, so only recheck the site's free room
		for _, other := range p.candidates {
			if other.Site == at.Site {
				p.measure(other)
			}
		}
		return
	}
	p.count(at, 1)
	p.measure(at)
}

func (p *Placer) count(at *Candidate, change int) {
	*at.own += change
	for n, t := range p.tallies {
		*at.counts[n] += change
		t.total += change
		t.refresh()
	}
}

// Uniform reports whether all instances can run on the same agents. It's false if volumes or Keep ports tie instances to agents.
func (p *Placer) Uniform() bool {
	return len(p.claims) == 0 && p.residences == nil && len(p.returns) == 0
}

// Matching returns how many sites the job may use, whether or not they have room.
func (p *Placer) Matching() int { return len(p.candidates) }

// Unused returns the set of sites that have no launches yet and have room for an instance.
func (p *Placer) Unused() map[*Site]bool {
	sites := map[*Site]bool{}
	for _, at := range p.candidates {
		sites[at.Site] = !at.full && len(at.Launches) == 0
	}
	return sites
}
