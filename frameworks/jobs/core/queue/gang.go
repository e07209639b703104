package queue

import (
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/gang"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// judgeGang returns why a gang is waiting. It also sets d.Admissibility, so the queue knows whether to hold offers or set resources aside.
func (q *Queue) judgeGang(e *cache.Entry, d *placement.Demand) string {
	if !q.fleet.Listed {
		return fleet.Unlisted
	}
	size := len(d.Indexes)
	sites, quota := q.Present()
	now := q.placers.Try(d, d.Indexes, sites, quota)
	if len(now.Missing) > 0 {
		if why := q.NeverFits(d); why != "" {
			d.Admissibility = placement.Inadmissible
			return why
		}
	}
	allowed := q.allowanceOf(e, &d.Version.Spec)
	switch room := size - len(now.Missing); {
	case len(e.Instances) > 0:
		return cache.WaitingForOld
	case room < size && now.LacksQuota():
		return fmt.Sprintf("all %d instances must start together, and the team's quota has room for %d", size, room)
	case room < size:
		return fmt.Sprintf("all %d instances must start together, and there is room for %d", size, room)
	case q.booking != nil && allowed != nil && len(q.placers.Try(d, d.Indexes, sites, allowed).Missing) > 0:
		return q.booking.explain(q.Now)
	case q.isHeldBack(&d.Version.Spec, size):
		return guaranteedToOthers
	}
	d.Admissibility = placement.LacksOffers
	if len(d.Ranked(now.Sites, 0)) == len(now.Sites) && q.awaitsOthers(e, d) {
		d.Tolerated = 0
	}
	return job.WaitingForOffers
}

// NeverFits says why a gang wouldn't fit even into an idle cluster, or returns "".
func (q *Queue) NeverFits(d *placement.Demand) string {
	sites, size := q.placers.Vacancies(), len(d.Indexes)
	for _, s := range sites {
		s.Room = s.Agent.Total
	}
	f := q.placers.Try(d, d.Indexes, sites, &placement.Allowance{Total: q.limit})
	away := slices.ContainsFunc(sites, func(s *placement.Site) bool { return !q.fleet.Usable(s.Agent.ID) })
	switch room := size - len(f.Missing); {
	case room == size:
		return ""
	case f.LacksQuota():
		return fmt.Sprintf("the gang can never start: the team's quota allows only %d of its %d instances", room, size)
	case away || len(sites) == 0:
		return fmt.Sprintf("the gang waits for more agents: the active ones have room for only %d of its %d instances (`mezzo agents` lists them)", room, size)
	case len(f.Sites) < len(sites) && room > 0:
		return fmt.Sprintf("the gang can never start on these agents: the active ones that it can use together have room for only %d of its %d instances", room, size)
	default:
		return fmt.Sprintf("the gang can never start on these agents: they have room for only %d of its %d instances; %s", room, size, f.Explain())
	}
}

// placeGang tries to launch a whole gang. If the gang doesn't fit yet but is next in line, placeGang holds the offers that it can use.
func (q *Queue) placeGang(e *cache.Entry, d *placement.Demand) {
	if len(d.Indexes) == 0 || d.Admissibility == placement.Inadmissible || len(e.Instances) > 0 {
		return
	}
	g, s := &q.admission, &d.Version.Spec
	launched := q.launchGang(e, d, d.Acceptable(q.offers))
	if !launched {
		placement.WithLoans(loansFor(s, q.offers), func() { launched = q.launchGang(e, d, d.Acceptable(q.offers)) })
	}
	q.Pulls.Place(q.offers)
	switch {
	case e != g.next:
	case launched:
		g.admit(idle)
	case g.state == holding:
		var useful map[*placement.Site]bool
		withLoans(s, q.offers, func() { useful = q.placers.ForSpec(s, q.offers, nil).Within(q.allowanceOf(e, s)).Unused() })
		q.offers = slices.DeleteFunc(q.offers, func(at *placement.Site) bool {
			if useful[at] {
				g.offers = append(g.offers, at)
			}
			return useful[at]
		})
	}
}

// launchGang places either all of a gang's instances on the sites or none, and reports whether it placed them.
func (q *Queue) launchGang(e *cache.Entry, d *placement.Demand, sites []*placement.Site) bool {
	allowed := q.allowanceOf(e, &d.Version.Spec)
	f := q.placers.Try(d, d.Indexes, q.Pulls.Chosen(e, sites), allowed)
	if len(f.Missing) > 0 || q.Limiter.admits(e, d) == 0 || q.unsent+q.launched >= maxLaunched {
		return false
	}
	if !q.pullGangsImages(e, d.Version, f) {
		return false
	}
	p, peers := q.placers.ForDemand(d, f.Sites, e.Instances).Within(allowed), make([]job.Instance, len(d.Indexes))
	if p.Unchecked() { // unlike the dry run above, a real launch must wait for the agents to confirm their volumes
		return false
	}
	size := cache.SizeOf([]*job.Version{d.Version}) + e.Rendering(d.Version.Revision).Size() + len(peers)*(len(e.Name)+step.ItemSize)
	for len(d.Indexes) > 0 {
		at := p.BestFor(d.Indexes[0]) // picks the same site as the dry run above
		i := q.launch(e, d, at, size)
		p.Occupy(at, i)
		peers[i.Index], at.Launches[len(at.Launches)-1].Peers = *i, peers
	}
	q.launched, q.Budget = q.launched+size*len(peers), q.Budget-len(peers)
	return true
}

// pullGangsImages pulls a gang's images on the gang's agents ahead of the launch, if that helps. It reports whether the gang can start.
func (q *Queue) pullGangsImages(e *cache.Entry, v *job.Version, f placement.Fit) bool {
	counts := f.Counts()
	agents := slices.Sorted(maps.Keys(counts))
	switch {
	case len(agents) < 2: // instances on one agent share their downloads, and start together anyway
		return true
	case len(q.Pulls.Agents(e)) > 0: // the pulls have begun
	case q.placers.Images.AllHave(agents, &v.Spec.Task):
		return true
	case q.Now.Before(q.collectUntil.Add(collectTime)): // the gang collects offers beyond its fair share, and would lose them during a pull
		return true
	case slices.ContainsFunc(f.Sites, func(s *placement.Site) bool { return counts[s.Agent.ID] > 0 && s.OnlyLends() }):
		return true
	}
	return q.Pulls.Ensure(e, v, v.Spec.Task.WithImages(), agents...)
}

// maxExpired limits how many times the backoff doubles when placed gangs keep failing to get their agents' offers in time.
const maxExpired = 5

// gangState is the admission state of the next gang. A team admits one gang at a time.
type gangState int

const (
	// idle means that no gang is ready to start as soon as it gets offers.
	idle gangState = iota
	// holding means that the gang holds the offers that it can use, until it has enough to start.
	holding
	// pausing means that the gang has given its offers back, so that other frameworks get their turn.
	pausing
	// delivering means that the gang is placed, and some of its launches wait for the offers of their agents.
	delivering
)

var gangTransitions = map[gangState][]gangState{
	idle:       {holding, pausing},
	holding:    {idle, pausing, delivering},
	pausing:    {idle, holding},
	delivering: {idle},
}

// admission collects the offers that a gang needs. It isn't persisted, because a new leader ends any partly started gang anyway.
type admission struct {
	state gangState
	// next is the first waiting gang that fits, or nil. The queue can switch to another gang in any state.
	next *cache.Entry
	// hold is the timer that alternates between holding offers and pausing.
	hold gang.Hold
	// offers lists the held offers. Unless the state is holding, the queue takes them back on its next pass.
	offers []*placement.Site
	// In the delivering state, launches maps each agent to the launches that are waiting for its offer. They're abandoned at the deadline.
	launches map[string][]placement.Launch
	deadline time.Time
	// expired counts how many times in a row a gang's waiting launches were abandoned.
	expired int
}

func (g *admission) enter(state gangState) {
	if state != g.state && !slices.Contains(gangTransitions[g.state], state) {
		panic(fmt.Sprintf("a gang can't go from state %d to %d", g.state, state))
	}
	g.state = state
}

// admit records that the next gang's instances have been placed.
func (g *admission) admit(state gangState) {
	g.next, g.hold = nil, gang.Hold{}
	g.enter(state)
}

// Delivering reports whether a gang has been placed, but some of its launches still wait for their agents' offers.
func (q *Queue) Delivering() bool { return q.admission.state == delivering }

// watchHold starts and stops holding offers for the next gang. It reports whether any held offers should return to the queue.
func (q *Queue) watchHold() (again bool) {
	g := &q.admission
	q.watchDelivery()
	if g.next != nil && q.Pulls.Running(g.next) { // reset the hold timer, so that the gang keeps its offers while its images are pulled
		g.hold = gang.Hold{}
	}
	chance := func() float64 { return float64(crc32.ChecksumIEEE([]byte(q.Seed+q.Now.String()))) / math.MaxUint32 }
	switch {
	case g.state == delivering:
		g.hold.Stop()
	case g.next == nil || !g.next.Wanting():
		g.enter(idle)
		g.hold.Stop()
	case !g.hold.Keeps(q.Now, chance()):
		g.enter(pausing)
		q.WakeAt(g.hold.Until)
	default:
		q.Out.Revive = q.Out.Revive || g.state != holding
		g.enter(holding)
		q.WakeAt(g.hold.Until)
		q.placeAhead()
	}
	return g.state != holding
}

// placeAhead is the fallback if holding offers hasn't worked. It places the next gang based on the agent list, and each
// instance then launches on its agent's next offer. A team with a quota needs this, because offers count toward the
// quota. One large offer can use up the whole quota, so the team may never hold enough offers at once.
func (q *Queue) placeAhead() {
	g := &q.admission
	if q.limit == fleet.Unlimited() || len(g.offers) == 0 {
		return
	}
	if due := g.hold.Began.Add(gang.Period / 2); q.Now.Before(due) {
		q.WakeAt(due)
		return
	}
	sites := q.placers.Vacancies()
	if len(g.next.Instances) > 0 || !q.launchGang(g.next, g.next.Demands[0], sites) {
		return
	}
	g.admit(delivering)
	g.launches, g.deadline, q.Out.Revive = map[string][]placement.Launch{}, q.Now.Add(step.Patience), true
	for _, s := range sites {
		if len(s.Launches) > 0 {
			g.launches[s.Agent.ID] = s.Launches
		}
	}
	q.WakeAt(g.deadline)
}

// deliver adds each waiting launch to its agent's offer, if that offer has arrived.
func (q *Queue) deliver() {
	g := &q.admission
	if g.state != delivering {
		return
	}
	for _, s := range q.offers {
		adopted := func(l placement.Launch) bool { return q.adopt(s, l) }
		if g.launches[s.Agent.ID] = slices.DeleteFunc(g.launches[s.Agent.ID], adopted); len(g.launches[s.Agent.ID]) == 0 {
			delete(g.launches, s.Agent.ID)
		}
	}
	if len(g.launches) == 0 {
		g.enter(idle)
		g.expired = 0
	}
}

func (q *Queue) adopt(s *placement.Site, l placement.Launch) (fits bool) {
	withLoans(&l.Version.Spec, []*placement.Site{s}, func() { fits = s.Adopt(l) })
	if i := q.cache.Instances[l.Instance.ID]; fits && i != nil && s.Launches[len(s.Launches)-1].Instance.Borrowed {
		q.cache.Edit(i)
		i.Borrowed = true
	}
	return fits
}

// watchDelivery abandons the waiting launches if their offers don't arrive in time or the gang is ending. The gang is then requeued.
func (q *Queue) watchDelivery() {
	g := &q.admission
	if g.state != delivering {
		return
	}
	launches := slices.Concat(step.Sorted(g.launches)...)
	if i := q.cache.Instances[launches[0].Instance.ID]; i != nil && job.Live(i) && q.Now.Before(g.deadline) {
		q.WakeAt(g.deadline)
		return
	}
	for _, l := range launches {
		if i := q.cache.Instances[l.Instance.ID]; i != nil {
			q.cache.Edit(i)
			i.Dismissed, i.Message = true, "its agent wasn't offered in time"
			q.volumes.Unsettle(i, q.cache.Jobs[i.Job].TaskOf(i))
			q.cache.End(i, job.Stopped)
		}
	}
	g.enter(idle)
	g.launches, g.hold, g.expired = nil, gang.Hold{Until: q.Now.Add(step.Patience << g.expired)}, min(g.expired+1, maxExpired)
}

// takeHeld moves the held offers back to q.offers. If an agent now has two offers, both are declined, so that the master merges them.
func (q *Queue) takeHeld() {
	again := map[string]bool{}
	if len(q.admission.offers) > 0 {
		known := map[string]bool{}
		for _, s := range q.admission.offers {
			known[s.Agent.ID] = true
		}
		for _, s := range q.offers {
			// Ignore an offer with no usable resources, because it's meant for another role.
			again[s.Agent.ID] = again[s.Agent.ID] || known[s.Agent.ID] && s.Room.Amounts.Plus(s.Loan.Room.Amounts) != fleet.Amounts{}
		}
	}
	all := append(q.admission.offers, q.offers...)
	if e := q.request.gang(); e != nil && len(q.admission.offers) > 0 {
		maps.Copy(again, worthJoining(all, fleet.NeedOf(&firstDemand(e).Version.Spec.Task).Amounts))
	}
	q.offers, q.admission.offers = slices.DeleteFunc(all, func(s *placement.Site) bool {
		if s.Again = again[s.Agent.ID]; s.Again {
			q.answer(s)
		}
		return s.Again
	}), nil
}

// worthJoining reports, for each agent, whether merging its offers would fit more instances. It skips agents with borrowed offers.
// Needless merges are costly: a merge requires declining the offers, and the allocator repeats an offer only twice per request.
func worthJoining(offers []*placement.Site, need fleet.Amounts) map[string]bool {
	sums, best, worth := map[string]fleet.Amounts{}, map[string]int{}, map[string]bool{}
	for _, s := range offers {
		id := s.Agent.ID
		sums[id], best[id] = sums[id].Plus(s.Room.Amounts), max(best[id], timesIn(s.Room.Amounts, need))
		worth[id] = timesIn(sums[id], need) > best[id]
	}
	for _, s := range offers {
		if s.LoanOffer != "" {
			delete(worth, s.Agent.ID)
		}
	}
	return worth
}

func timesIn(room, need fleet.Amounts) int {
	most := math.MaxInt
	for n, amount := range need {
		if amount > 0 {
			most = min(most, int(room[n]/amount))
		}
	}
	return most
}
