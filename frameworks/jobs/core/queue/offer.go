package queue

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// maxLaunched limits the total bytes of the tasks that haven't reached the master yet, whether they're on the current
// offers or still waiting to be sent. Each task carries a copy of its job, so the total can get large.
const maxLaunched = 16 << 20

// minLaunches is how many instances Queue.place may launch even after it has used up the step's budget. In a large
// cluster, just creating the placer can take a step's whole budget, so launches would stall without this minimum.
const minLaunches = 100

// Offered adds an offer for Schedule to answer.
func (q *Queue) Offered(o fleet.Offer) {
	s := &placement.Site{Agent: q.fleet.NoteOffer(o)}
	if o.Borrowed {
		s.LoanOffer, s.Loan.Room = o.ID, o.Agent.Free
	} else {
		s.Offer, s.Room, s.Stock = o.ID, o.Agent.Free, o.Agent.Pools
	}
	q.offers = append(q.offers, s)
}

// SetUnsent records the size in bytes of the earlier launches that haven't reached the master yet.
func (q *Queue) SetUnsent(size int) { q.unsent = size }

// Rescinded drops a rescinded offer, and reports whether the queue will reply to the offer anyway. If tasks were already placed
// on the offer, the queue still accepts it in the next step, so that the master reports those tasks as dropped.
func (q *Queue) Rescinded(offer string) (answered bool) {
	gone := func(s *placement.Site) bool {
		switch {
		case s.Offer != offer && s.LoanOffer != offer:
			return false
		case len(s.Launches) > 0:
			q.answer(s)
			return true
		case s.Offer == offer:
			s.Offer, s.Room, s.Stock = "", fleet.Room{}, nil
		default:
			s.LoanOffer, s.Loan = "", placement.Loan{}
		}
		return s.Offer == "" && s.LoanOffer == ""
	}
	q.admission.offers, q.offers = slices.DeleteFunc(q.admission.offers, gone), slices.DeleteFunc(q.offers, gone)
	return slices.ContainsFunc(q.answers, func(a placement.Answer) bool { return a.Offer == offer || a.LoanOffer == offer })
}

// Schedule places jobs on the offers, and returns the replies (accept or decline). If done is false, call it again in the next step.
func (q *Queue) Schedule() (answers []placement.Answer, done bool) {
	q.useOffers()
	answers, q.answers, q.presentSites = q.answers, nil, nil
	return answers, len(q.offers) == 0
}

// useOffers lets each job choose from the offers, which can take several steps. It answers the offers only at the end.
// An offer can be accepted only once, so answering after each step would mean waiting for new offers each time.
func (q *Queue) useOffers() {
	// Replan once the backlog of jobs to review is empty. In a large cluster, that would delay launches, so wait a second at most.
	replanned := q.validity != fresh && (q.cache.Backlog() == 0 || q.Now.Sub(q.planned) >= time.Second)
	if replanned {
		q.planQueue()
	}
	if replanned || q.validity != fresh {
		q.Budget = max(q.Budget, step.Limit/4)
	}
	if released := q.watchHold(); q.turns.First() == nil && (len(q.offers) > 0 || len(q.admission.offers) > 0 && (replanned || released)) {
		q.takeHeld()
		q.joinLoans()
		q.deliver()
		q.turns = q.fairQueue()
	}
	q.Pulls.Place(q.offers)
	q.addSharedGPUs()
	for j := q.turns.First(); j != nil; j = q.turns.First() {
		if e := q.cache.Jobs[j.Name]; e == nil || q.placeJob(e) {
			q.turns.Remove(j)
		} else if q.Budget <= 0 {
			return
		}
	}
	q.collect()
	for _, s := range q.offers {
		q.answer(s)
	}
	q.offers, q.launched = nil, 0
}

// placeJob lets a job choose from the offers. It returns false if the job must choose again later; see place.
func (q *Queue) placeJob(e *cache.Entry) bool {
	if q.validity == overtaken && q.behind(e) {
		q.planQueue()
	}
	for _, d := range e.Demands {
		if d.Version.Spec.Gang && q.Budget > 0 {
			q.placeGang(e, d)
		} else if !q.placeAll(e, d) {
			return false
		}
	}
	return true
}

func (q *Queue) answer(s *placement.Site) {
	// Drop the launches whose instances were killed meanwhile. Those instances end when the master reports their tasks as unknown.
	s.Launches = slices.DeleteFunc(s.Launches, func(l placement.Launch) bool {
		i := q.cache.Instances[l.Instance.ID]
		return (i == nil || !job.Live(i)) && !q.fleet.Holders.ByID[l.Instance.ID].InUse() && !job.IsPull(l.Instance.ID)
	})
	s.Release = q.volumes.ReleasableIn(s.Stock)
	q.answers = append(q.answers, s.Answer)
}

// placeAll calls place with the ordinary offers. For a preemptible job, it then tries the remaining indexes on borrowed offers.
func (q *Queue) placeAll(e *cache.Entry, d *placement.Demand) bool {
	done := q.place(e, d)
	if done && len(d.Indexes) > 0 {
		placement.WithLoans(loansFor(&d.Version.Spec, q.offers), func() { done = q.place(e, d) })
	}
	return done
}

// place launches as many of a job's missing instances as fit in the offers. It returns false if this step's work
// budget runs out first, or if another user's job must go next.
func (q *Queue) place(e *cache.Entry, d *placement.Demand) bool {
	if q.Budget <= 0 {
		return false
	}
	sites, admitted := d.Acceptable(q.offers), q.Limiter.admits(e, d)
	if q.cache.Instances[e.Move.Instance] != nil && q.Now.Before(e.Move.Until) && len(d.Indexes) == 1 {
		sites = slices.DeleteFunc(slices.Clone(sites), func(s *placement.Site) bool { return s.Agent.ID != e.Move.Agent })
	}
	p := q.placers.ForDemand(d, sites, e.Instances).Within(q.allowanceOf(e, &d.Version.Spec))
	var stuck []int
	defer func() { d.Indexes = append(d.Indexes, stuck...) }()
	for size, n := 0, 0; len(d.Indexes) > 0 && n < admitted; {
		if n > 0 && q.turns.MustYield(&e.Job) {
			return false
		}
		at := p.BestFor(d.Indexes[0])
		if at == nil && p.Uniform() {
			break
		} else if at == nil { // another index may still fit, since its volumes or ports can be on another agent
			stuck, d.Indexes = append(stuck, d.Indexes[0]), d.Indexes[1:]
			continue
		}
		if q.unsent+q.launched >= maxLaunched {
			e.Revived = false // trigger a revive, because the job will need the offers that are about to be declined
			q.cache.Touch(e)
			break
		}
		if size == 0 {
			size = cache.SizeOf([]*job.Version{d.Version}) + e.Rendering(d.Version.Revision).Size()
		}
		p.Occupy(at, q.launch(e, d, at, size))
		q.launched, n = q.launched+size, n+1
		if q.Budget--; q.Budget <= 0 && n >= minLaunches {
			return false
		}
	}
	return true
}
