package queue

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/gang"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	// requestPatience is how long the team waits for the allocator to reclaim something. The allocator reclaims nothing unless all
	// the requested instances would then fit. It can stop only tasks that are borrowing, so other tasks may be in the way.
	// So after this wait, the team asks for half as many instances, if they can start without the rest.
	requestPatience = 4 * time.Second
	// collectTime is how long a gang holds offers beyond the team's fair share, and how long it pauses afterward.
	collectTime = 20 * time.Second
	// gatherTime is how long the gang in a request holds its first usable offer while it waits for more. The allocator
	// grants a request all at once, but the offers can arrive one by one, before the agent list shows that the gang fits.
	gatherTime = 1500 * time.Millisecond
)

// RequestStatus is the allocator's status for the team's request.
type RequestStatus struct {
	// Keeping is set while the allocator sets resources aside for the request. TakingBack is set while it reclaims them from borrowers.
	Keeping, TakingBack bool
	// BeyondShare is set if the request exceeds the team's fair share, which is the most that the allocator sets aside.
	BeyondShare bool
	// Offered is set if the allocator has offered the requested resources. Refused is set if it has decided not to set any aside.
	Offered, Refused bool
	// HeldBack is the amount that must stay free for other roles' guarantees. Borrowable is the amount of those
	// guarantees that preemptible jobs can borrow.
	HeldBack, Borrowable fleet.Amounts
}

const tooLarge = "it's larger than the team's fair share, so it may wait until other teams are idle; make it smaller, or ask an operator for a guarantee"

func (s RequestStatus) explanation() string {
	switch {
	case s.TakingBack:
		return "room that the team has lent is being taken back"
	case s.BeyondShare:
		return tooLarge
	case s.Keeping:
		return "the cluster keeps room for it as other tasks end"
	}
	return ""
}

// SetGuarantee records the unmet part of the role's guarantee, by resource name.
func (q *Queue) SetGuarantee(unmet map[string]float64) {
	before, unlimited := q.guarantee, fleet.Unlimited()
	q.guarantee = fleet.LimitOf(unmet)
	own, _ := q.ownOccupants()
	for _, o := range own {
		for n, amount := range o.need.Amounts {
			q.guarantee[n] = min(q.guarantee[n]+amount, unlimited[n])
		}
	}
	if q.guarantee != before {
		q.request.noteChange(q.Now)
	}
}

// SetRequestStatus records the allocator's latest status for the request.
func (q *Queue) SetRequestStatus(s RequestStatus) {
	r := &q.request
	switch {
	case len(r.pieces) == 0:
		return
	case s.TakingBack:
		r.since = q.Now
	case r.divisible && q.Now.Sub(r.since) >= requestPatience:
		r.most, r.since = r.size()/2, q.Now
		r.noteChange(q.Now)
	}
	if s.Refused && s.BeyondShare && len(r.jobs) == 1 && !slices.Contains(r.passed, r.jobs[0]) {
		r.passed = append(r.passed, r.jobs[0])
		r.noteChange(q.Now)
	}
	if s != q.status {
		all := s.HeldBack != q.status.HeldBack || s.Borrowable != q.status.Borrowable
		q.status = s
		q.cache.TouchAll(func(e *cache.Entry) bool { return all && e.Wanting() || slices.Contains(r.jobs, e) })
	}
}

// ExplainRequest adds a note to e.Waiting about what the allocator is doing for the job.
func (q *Queue) ExplainRequest(e *cache.Entry) {
	var why string
	if slices.Contains(q.request.jobs, e) {
		why = q.status.explanation()
	} else if slices.Contains(q.request.passed, e) {
		why = tooLarge
	}
	switch {
	case why == "" || !e.Wanting():
	case e.Waiting == "" || e.Waiting == job.WaitingForOffers:
		e.Waiting = why
	default:
		e.Waiting += "; " + why
	}
}

// collect holds unused offers for the gang in the request, even offers that are too small for one instance. The
// allocator sets aside at most the team's fair share, so the gang must collect the rest itself. The allocator offers
// the resources that it has set aside only once the team holds everything else that the gang needs.
func (q *Queue) collect() {
	e := q.collector()
	if e == nil {
		return
	}
	spec := &firstDemand(e).Version.Spec
	rules, missing := q.fleet.RulesOf(spec), fleet.NeedOf(&spec.Task).Amounts.Times(q.request.size())
	named := map[string]bool{}
	for _, p := range q.request.pieces {
		named[p.Agent] = true
	}
	q.offers = slices.DeleteFunc(q.offers, func(s *placement.Site) bool {
		suits := named[s.Agent.ID] || named[""] && fleet.Mismatch(rules, s.Agent) == ""
		if len(s.Launches) > 0 || !suits || missing.Minus(s.Room.Amounts) == missing {
			return false
		}
		missing, q.admission.offers = missing.Minus(s.Room.Amounts), append(q.admission.offers, s)
		return true
	})
}

func (q *Queue) collector() *cache.Entry {
	if e := q.request.gang(); e != nil && (q.status.Offered || q.collectsBeyondShare() || q.gathers(e)) {
		return e
	}
	return nil
}

// gang returns the waiting gang that the request is for, or nil.
func (r *request) gang() *cache.Entry {
	if len(r.jobs) != 1 || !r.jobs[0].Wanting() || !firstDemand(r.jobs[0]).Version.Spec.Gang {
		return nil
	}
	return r.jobs[0]
}

// gathers reports whether a gang should hold its offers because more may be on their way. The wait starts when an offer has room for
// one instance, and lasts for gatherTime. If the whole gang is already known to fit, placeGang holds the offers instead.
func (q *Queue) gathers(e *cache.Entry) bool {
	d := firstDemand(e)
	need := fleet.NeedOf(&d.Version.Spec.Task).Amounts
	need[fleet.Ports] = 0 // the ports may come in another offer
	if q.Now.Sub(q.gatherUntil) > 2*gang.Period {
		q.gatherUntil = time.Time{}
	}
	switch {
	case q.status.Refused:
		q.gatherUntil = time.Time{}
	case d.Admissibility == placement.LacksOffers: // keep gatherUntil, or gathers and placeGang could take turns holding offers forever
		return false
	case q.gatherUntil.IsZero():
		if slices.ContainsFunc(q.offers, func(s *placement.Site) bool { return len(s.Launches) == 0 && s.Room.Amounts.Covers(need) }) {
			q.gatherUntil = q.Now.Add(gatherTime)
		}
	case !q.Now.Before(q.gatherUntil):
		q.gatherUntil = time.Time{}
	}
	q.WakeAt(q.gatherUntil)
	return !q.gatherUntil.IsZero()
}

// collectsBeyondShare reports whether a gang that needs more than the fair share may hold offers now.
func (q *Queue) collectsBeyondShare() bool {
	if !q.status.Keeping || !q.status.BeyondShare {
		return false
	}
	if !q.Now.Before(q.collectUntil.Add(collectTime)) {
		q.collectUntil, q.Out.Revive = q.Now.Add(collectTime), true
	}
	if !q.Now.Before(q.collectUntil) {
		return false
	}
	q.WakeAt(q.collectUntil)
	return true
}
