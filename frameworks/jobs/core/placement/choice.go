package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// cost ranks a candidate; lower is better. From most to least important, it prefers agents that match the affinities,
// improve the spread, have no replica of the service, have no GPUs if the task needs none, and (for most jobs) run few
// of the job's instances. Ties go to an agent that has pulled the images for this update.
func (p *Placer) cost(at *Candidate) int64 {
	cost := -int64(at.affinity) << 44
	if !p.batch && *at.own > 0 {
		cost += 1 << 19
	}
	if at.hasGPUs && p.size.GPUs == 0 {
		cost += 1 << 18
	}
	if !p.gang && (!p.batch || !at.hasGPUs) {
		cost += int64(*at.own)
	}
	for n, t := range p.tallies {
		if t.MaxPer == 0 && !t.Same {
			cost += int64(*at.counts[n]) << 20
		}
	}
	return 2*cost - int64(step.Rank(at.pulled))
}

// prefers reports whether a is better than b. The caller passes in their costs, because recomputing them for each comparison is slow.
func (p *Placer) prefers(a, b *Candidate, costA, costB int64) bool {
	if a.Members() != b.Members() {
		return a.Members() < b.Members()
	}
	if a.Suspicion != b.Suspicion {
		return a.Suspicion < b.Suspicion
	}
	if costA != costB || p.gang {
		return costA < costB
	}
	if a.misses != b.misses {
		return a.misses < b.misses
	}
	if order := cmp.Or(p.comparePacking(a, b), compareImages(a, b)); order != 0 {
		return order < 0
	}
	return a.Room.Amounts[0] > b.Room.Amounts[0]
}

// objector finds a constraint that forbids another instance on the candidate. It returns that constraint's instance counts, or nil.
func (p *Placer) objector(at *Candidate) *tally {
	for n, t := range p.tallies {
		if !t.admits(*at.counts[n]) {
			return t
		}
	}
	return nil
}

// best returns the candidate that should get the next instance, or nil. See prefers for how candidates are compared.
func (p *Placer) best() *Candidate { return p.bestOf(p.candidates, nil) }

// bestOf is like best, but considers only the given candidates. If the job has volume claims, the allowed function filters them further.
func (p *Placer) bestOf(among []*Candidate, allowed func(*Candidate) bool) (best *Candidate) {
	if !p.allowance.Admits("", p.need) {
		return nil
	}
	var bestCost int64
	for _, at := range among {
		if at.full || p.system && *at.own > 0 || p.objector(at) != nil || len(p.claims) > 0 && !allowed(at) {
			continue
		}
		if cost := p.cost(at); best == nil || p.prefers(at, best, cost, bestCost) {
			best, bestCost = at, cost
		}
	}
	if best != nil && p.awaitsBetter(best) {
		return nil
	}
	return best
}

// BestFor returns the best candidate for the instance with the given index, or nil.
func (p *Placer) BestFor(index int) *Candidate {
	if at, why := p.atHome(index); at != nil || why != "" {
		if at == nil || slices.ContainsFunc(p.claims, func(cl *volume.Claim) bool { return cl.Blocks(index, at.Agent.Machine()) }) {
			return nil
		}
		return at
	}
	homed := slices.ContainsFunc(p.claims, func(cl *volume.Claim) bool { return cl.Homed(index) })
	if p.exhausted && !homed {
		return nil
	}
	among := p.candidates
	if _, pins := p.PinsOf(index); pins != nil {
		among = nil
		for _, m := range pins {
			among = append(among, p.byMachine[m]...)
		}
	}
	if p.perMachine > 0 && !homed {
		among = slices.DeleteFunc(slices.Clone(among), func(at *Candidate) bool { return at.Members() >= p.perMachine })
	}
	offered := p.offeredTo(index)
	allowed := func(at *Candidate) bool {
		m := at.Agent.Machine()
		return p.missingPort(at, offered).Number == 0 &&
			!slices.ContainsFunc(p.claims, func(cl *volume.Claim) bool { return cl.Blocks(index, m) || !cl.Allows(index, m) })
	}
	if at := p.backAt(index, among, allowed); at != nil || p.returns[index].Awaited {
		return at
	}
	best := p.bestOf(among, allowed)
	p.exhausted = p.exhausted || best == nil && !homed
	return best
}

// PinsOf returns the first volume claim that limits where an index can run, and the machines that the claim allows.
func (p *Placer) PinsOf(index int) (*volume.Claim, []fleet.Machine) {
	for _, cl := range p.claims {
		if pins := cl.Pins(index); pins != nil {
			return cl, pins
		}
	}
	return nil, nil
}

// FitsInPlaceOf reports whether an instance's replacement fits. It's always true for a system job, which reuses the same agent.
func (p *Placer) FitsInPlaceOf(i *job.Instance) bool { return p.system || p.BestFor(i.Index) != nil }

// BestMove returns the agent of the job's worst-placed instance, and a better agent for that instance. Both are empty if no
// move helps. Set overlap if the old instance stays until its replacement is serving. The placer can't be used afterward.
func (p *Placer) BestMove(overlap bool) (from, to string) {
	used := slices.DeleteFunc(slices.Clone(p.candidates), func(at *Candidate) bool { return *at.own == 0 })
	if len(used) == 0 {
		return "", ""
	}
	worst := slices.MaxFunc(used, func(a, b *Candidate) int { return cmp.Compare(p.cost(a), p.cost(b)) })
	p.count(worst, -1)
	for n, t := range p.tallies {
		if t.MaxPer > 0 && overlap {
			*worst.counts[n]++
		}
	}
	if best := p.best(); best != nil && p.cost(best) < p.cost(worst) {
		return worst.Agent.ID, best.Agent.ID
	}
	return "", ""
}

func (p *Placer) obstacle(at *Candidate, index int, objects func(*volume.Claim) bool) string {
	port := p.missingPort(at, p.offeredTo(index)).Number
	switch never, t, n := at.total.Lacks(p.need), p.objector(at), slices.IndexFunc(p.claims, objects); {
	case p.system && *at.own > 0:
		return "with an instance already"
	case never != "" && at.Pool.Reserved:
		return fmt.Sprintf("without %s reserved for the role %.60s", never, at.Pool.Role)
	case never != "":
		return "that will never have " + never
	case port != 0:
		return fmt.Sprintf("without port %d free", port)
	case t != nil:
		return t.refusal()
	case n < 0 && at.Room.Lacks(p.need) == "" && p.gang:
		return fmt.Sprintf("with %d instances, the most of a gang", p.perOffer())
	case n < 0 && at.Room.Lacks(p.need) == "" && p.returns[index].Awaited:
		return "that would change its address, so it first waits for its former agent"
	case n < 0:
		return "without " + at.Room.Lacks(p.need) + " free"
	case len(p.claims[n].Found) == 0 && p.claims[n].Blocker(at.Agent.Machine()) != nil:
		return fmt.Sprintf("where another instance writes to the volume %.60q (shared = true admits several, but corrupts most databases)", p.claims[n].Name)
	case len(p.claims[n].Found) == 0 && p.claims[n].Blocks(index, at.Agent.Machine()):
		return "where " + p.claims[n].Explain(index, at.Agent.Machine())
	case !p.claims[n].Suits(at.Agent.Machine()):
		return "that doesn't suit the other jobs and instances with its local volumes"
	default:
		return fmt.Sprintf("without this instance's data of the volume %.60q", p.claims[n].Name)
	}
}

// Explain says why best has returned nil.
func (p *Placer) Explain() string { return p.explain(-1) }

// explain says why no candidate can take the given index. It's only for indexes that no volume ties to a machine.
func (p *Placer) explain(index int) string {
	if !p.listed {
		return fleet.Unlisted
	}
	for _, at := range p.candidates {
		m := at.Agent.Machine()
		p.excluded[p.obstacle(at, index, func(cl *volume.Claim) bool { return cl.Blocks(index, m) || !cl.Allows(-1, m) })]++
	}
	if len(p.excluded) == 0 {
		return "the cluster has no agents"
	}
	var parts []string
	for why, n := range p.excluded {
		parts = append(parts, fmt.Sprintf("%d %.600s", n, why))
	}
	slices.Sort(parts)
	return job.Beginning("no agent fits: "+strings.Join(parts, ", "), 2*job.MaxMessage)
}

// ExplainFor says why BestFor has returned nil.
func (p *Placer) ExplainFor(index int) string {
	if !p.listed {
		return fleet.Unlisted
	}
	if _, why := p.atHome(index); why != "" {
		return why
	}
	pinned, pins := p.PinsOf(index)
	for _, cl := range p.claims { // some volumes may already be restored, so report a volume whose machine is still unavailable
		if own := cl.Pins(index); len(own) == 1 && len(p.byMachine[own[0]]) == 0 {
			pinned, pins = cl, own
			break
		}
	}
	m := cmp.Or(pins...)
	for _, cl := range p.claims {
		if cl.Blocks(index, m) && cl.Allows(index, m) || cl.Blocks(index, fleet.Machine{}) {
			return cl.Explain(index, m)
		}
	}
	if pinned == nil {
		return p.explain(index)
	}
	owner, why := pinned.Owner(index, m), cmp.Or(p.rejected[m], "that is away")
	for _, at := range p.byMachine[m] {
		why = cmp.Or(p.obstacle(at, index, func(cl *volume.Claim) bool { return !cl.Allows(index, m) }), why)
	}
	name := pinned.NameFor(index)
	if pinned.Planned {
		return fmt.Sprintf("it shares the volume %.100q with %s, so they must fit on one machine, and %.200s would be an agent %.200s",
			name, owner, m.Host, why)
	}
	move := fmt.Sprintf("to take the data elsewhere, run: mezzo job volume move %.100s --to MACHINE", name)
	remedies := volume.Remedies(name, owner, m.Host)
	switch {
	case p.rejected[m] != "":
		remedies = move + "; " + remedies
	case len(p.byMachine[m]) > 0: // the machine is available, so don't suggest remedies that lose data
		remedies = move
	}
	return fmt.Sprintf("instance %d needs its local volume %.100q on %.200s, an agent %.200s; %s", index, name, m.Host, why, remedies)
}

// ExplainOnce is like ExplainFor, but returns "" after the first call.
func (p *Placer) ExplainOnce(index int) string {
	if p.explained {
		return ""
	}
	p.explained = true
	return p.ExplainFor(index)
}

// residences describes where each index of a job with persistent volumes can run.
type residences struct {
	volumes int
	// homes maps an index to the reservation that it must return to. sites maps each reservation to its agent's available resources.
	homes map[int]job.Home
	sites map[fleet.Pool]*Site
	// busy maps an index to its instance, if that instance hasn't ended yet.
	busy  map[int]*job.Instance
	rules []fleet.Rule
}

// residencesOf returns where a job's persistent volumes are, or nil if the job has none. An index that isn't running
// will return to the agent that has its volumes, so residencesOf also adds such indexes to byAgent.
func (ps *Placers) residencesOf(s *job.Spec, sites []*Site, peers, present []*job.Instance, byAgent *tally) *residences {
	if !s.Task.Resident() {
		return nil
	}
	r := &residences{len(s.Task.Persistent), map[int]job.Home{}, map[fleet.Pool]*Site{}, map[int]*job.Instance{}, ps.fleet.RulesOf(s)}
	for _, i := range job.Without(present, nil) {
		r.busy[i.Index] = i
	}
	for _, at := range sites {
		for p := range at.Stock {
			if r.sites[p] == nil || at.Stock[p].Free.Volumes > 0 { // an agent can have several offers, so prefer one with free volumes
				r.sites[p] = at
			}
		}
	}
	running, homes := job.IndexesOf(peers), ps.volumes.Residences(s.Name)
	ps.Look(len(homes))
	for index, h := range homes {
		a := ps.fleet.AgentAt(h)
		// Ignore a recorded location if the volumes were never created there: the scheduler may have died before it sent the launch.
		if h.Reservation == "" || !h.Used && a != nil && !a.Closed && a.Pools[fleet.ReservationOf(h)].Total.Volumes == 0 {
			continue
		}
		if r.homes[index] = h; a != nil && !running[index] {
			*byAgent.of(a.ID)++
		}
	}
	return r
}

// atHome returns the candidate that has an index's persistent volumes. If the index must wait, atHome returns the
// reason instead. If the index can run on any agent, both results are zero.
func (p *Placer) atHome(index int) (_ *Candidate, why string) {
	r := p.residences
	if r == nil {
		return nil, ""
	}
	h, homed := r.homes[index]
	switch i := r.busy[index]; {
	case i != nil && job.OutOfTouch(i):
		return nil, volume.WaitingFor(i)
	case i != nil:
		return nil, fmt.Sprintf("waiting for %s to end, because it has persistent volumes", i.ID)
	case !homed:
		return nil, ""
	}
	own, s := fleet.ReservationOf(h), r.sites[fleet.ReservationOf(h)]
	switch {
	case s == nil:
		why = "that is away, or no longer has them"
	case s.Agent.Closed || s.Agent.Draining:
		why = "that is " + closed
	case s.Agent.Refusal != "":
		why = refusing + s.Agent.Refusal
	case s.roomIn(own).Volumes < r.volumes:
		why = "where they aren't free"
	default:
		at := p.candidateAt(s)
		rest := at.Need.Beyond(s.roomIn(own))
		at.Reservation, at.Need = h.Reservation, rest
		if why = fleet.Mismatch(r.rules, s.Agent); why == "" && (at.Room.Lacks(rest) != "" || len(s.Launches) >= maxLaunches || s.Ports >= maxLaunchedPorts) {
			why = "without " + cmp.Or(at.Room.Lacks(rest), "an offer") + " free"
		}
		if port := p.missingPort(at, nil).Number; why == "" && port != 0 {
			why = fmt.Sprintf("without port %d free", port)
		}
		if why == "" {
			return at, ""
		}
	}
	return nil, fmt.Sprintf("instance %d needs its persistent volumes on %.200s, an agent %.200s; to delete that data and start elsewhere, "+
		"kill the task %s with wipe=true", index, h.Host, why, h.Task)
}
