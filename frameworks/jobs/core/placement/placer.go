// Package placement chooses agents for instances, or says why none fits. It takes room from the sites that it's given, and changes no job.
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

// Placers makes placers.
type Placers struct {
	*step.State

	// Workload is the work for which placers keep GPUs usable.
	Workload packing.Workload
	// GPUUsers keeps instances that borrow apart from the others. An instance that has ended counts until the next list of agents.
	GPUUsers GPUUsers

	fleet   *fleet.Fleet
	volumes *volume.Volumes
}

// New returns the placers for a fleet.
func New(s *step.State, fl *fleet.Fleet, vs *volume.Volumes) *Placers {
	return &Placers{State: s, fleet: fl, volumes: vs}
}

// Placer chooses agents for the instances of a job.
type Placer struct {
	need   *fleet.Need
	pools  []fleet.Pool
	system bool
	listed bool
	// With gang, candidates fill in order.
	gang, batch bool
	// size and workload are what packing needs. awaited is nil unless offers that are worse than that agent are skipped.
	size     packing.Size
	workload packing.Workload
	awaited  *Awaited
	gpuUsers *GPUUsers
	// mismatched is set if the job's rules exclude a site.
	mismatched bool
	allowance  *Allowance
	// candidates are the sites that match. excluded counts the others, by the reason.
	candidates []*Candidate
	excluded   map[string]int
	tallies    []*tally

	// perMachine is Demand.PerMachine.
	perMachine int
	ports      portRules
	// returns is Demand.Returns.
	returns map[int]Return

	// residences is nil unless the job has persistent volumes.
	residences *residences

	// The rest is only for jobs with named volumes.
	claims []*volume.Claim
	// byMachine has the candidates, plus the agents that face maintenance, which take only instances that can't go
	// elsewhere. rejected says why each other machine takes nothing.
	byMachine map[fleet.Machine][]*Candidate
	rejected  map[fleet.Machine]string
	// exhausted is set once an index without a home has found no place. The others wouldn't either.
	exhausted, explained bool
}

// Candidate has what is needed to compare sites without looking anything up.
type Candidate struct {
	*Site

	// Room and total are the pool's, and need is what an instance takes from it. If Pool is a reservation, the instance returns there.
	Pool        fleet.Pool
	Room, total *fleet.Room
	Need        *fleet.Need
	Reservation string

	// chosen is set once the candidate has received an instance.
	full, chosen bool
	affinity     int
	// taken counts the instances that the placer has put there.
	taken int
	// misses counts the preferred ports that the candidate lacks.
	misses int
	// growth is nil until Placer.growthOn needs it.
	growth *float64
	// Suspicion is the agent's rank in Demand.Suspects, or 0.
	Suspicion int
	// earlier is how many launches the site had at first.
	earlier int
	// own is the number of instances on the agent. counts has the count for the agent's value in each tally.
	own    *int
	counts []*int
	// members is nil unless the job has any; see Members.
	members *int
}

const closed = "disconnected, deactivated, leaving or refusing tasks (`mezzo status` says why)"

// refusing precedes the reason in the description of an agent that refuses tasks.
const refusing = "refusing new tasks: "

// ForSpec returns a placer that ignores volumes, and instances other than the peers.
func (ps *Placers) ForSpec(s *job.Spec, sites []*Site, peers []*job.Instance) *Placer {
	return ps.placerFor(s, sites, peers, nil, nil)
}

// Alone returns a placer that acts as if the peers were the job's only instances. The instances in present still count for max_per.
func (ps *Placers) Alone(v *job.Version, sites []*Site, peers, present []*job.Instance) *Placer {
	return ps.placerFor(&v.Spec, sites, peers, present, ps.volumes.ClaimsOf(v, peers, true))
}

// ForPlan is like Alone, but chooses agents for new local volumes as a launch would. Call AssumeHomes after filling it.
func (ps *Placers) ForPlan(v *job.Version, sites []*Site, peers []*job.Instance) *Placer {
	return ps.placerFor(&v.Spec, sites, peers, nil, ps.volumes.PlannedClaimsOf(v, peers))
}

// AssumeHomes makes the next placers of a plan find the local volumes where a placer has put them.
func (ps *Placers) AssumeHomes(p *Placer) { ps.volumes.AssumeHomes(p.claims) }

// ForDemand returns a placer for a demand of the job that has these instances.
func (ps *Placers) ForDemand(d *Demand, sites []*Site, instances []*job.Instance) *Placer {
	p := ps.placerFor(&d.Version.Spec, sites, d.Peers, instances, ps.volumes.ClaimsOf(d.Version, d.Peers, false))
	if d.Version.HasMembers() {
		ps.countMembers(p, d)
	}
	p.returns = d.Returns
	p.expect(d.Awaited, sites)
	if !p.gang { // a gang avoids them when it chooses its group of agents
		for _, at := range p.candidates {
			at.Suspicion = d.Suspects[at.Agent.ID]
		}
	}
	return p
}

// placerFor returns a placer. The instances that are present count for max_per until they have ended, even if they aren't peers.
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
		case len(p.tallies)+len(claims) > 0 && !ps.fleet.Listed: // where the peers are isn't known yet
		case !ps.fleet.Listed && s.Task.KeepsPorts(): // nor which ports the agents have
		case (len(claims) > 0 || homes != nil) && at.Agent.Port == 0: // nor whose volumes this agent has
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
	ps.fleet.ChargeMatches()
	return p
}

// reject records why an agent isn't a candidate. many is the wording for several agents, and one for a single agent.
func (p *Placer) reject(a *fleet.Agent, many, one string) {
	if p.excluded[many]++; len(p.claims) > 0 {
		p.rejected[a.Machine()] = one
	}
}

func (p *Placer) add(at *Candidate, own *int, affinities []fleet.Rule, leaving bool) {
	at.own, at.earlier = own, len(at.Launches)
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
	if p.gang { // a simulation adds no launches, but must give the same result as a real placement
		crowded = at.earlier+*at.own >= p.perOffer()
	}
	var elsewhere []int
	if len(p.claims) == 0 { // otherwise, it depends on the index
		elsewhere = p.ports.offered
	}
	at.misses, at.growth = at.Room.Misses(at.Need), nil
	allowed := p.allowance == nil || p.allowance.Admits(at.Agent.ID, p.need.On(at.Room.PartFor(p.need, "").Holder))
	at.full = crowded || at.Room.Lacks(p.need) != "" || p.missingPort(at, elsewhere).Number != 0 || !allowed
}

// Trusting makes the placer assume that the agents still have their volumes. It must not be used for launches.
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

// Occupy notes that an instance has taken its room.
func (p *Placer) Occupy(at *Candidate, i *job.Instance) {
	at.chosen, at.taken = true, at.taken+1
	if at.members != nil && p.Homeless(i.Index) {
		*at.members++
	}
	p.allowance.Take(at.Agent.ID, p.need.On(i.GPU.Holder))
	for _, cl := range p.claims {
		cl.Take(i, at.Agent.Machine())
	}
	p.exhausted = p.exhausted && len(p.tallies) == 0 // group_by may admit more now
	if at.Reservation != "" {                        // it's counted already, but may have taken room from a candidate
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

// Uniform reports whether all indexes fit in the same places, as they do without volumes and kept ports.
func (p *Placer) Uniform() bool {
	return len(p.claims) == 0 && p.residences == nil && len(p.returns) == 0
}

// Matching returns how many sites the job may use, whether or not they have room.
func (p *Placer) Matching() int { return len(p.candidates) }

// Unused returns the sites that have room for an instance, and no launches.
func (p *Placer) Unused() map[*Site]bool {
	sites := map[*Site]bool{}
	for _, at := range p.candidates {
		sites[at.Site] = !at.full && len(at.Launches) == 0
	}
	return sites
}
