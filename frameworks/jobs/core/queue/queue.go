// Package queue decides which job gets an offer. It orders jobs by priority and by their owners' usage, sets resources aside for
// the job at the head of the queue, preempts instances, and starts all instances of a gang together.
package queue

import (
	"math"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/pull"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Launcher creates an instance for d.Indexes[0], and adds it to the candidate's launches. The last argument sets Launch.Size.
type Launcher func(e *cache.Entry, d *placement.Demand, at *placement.Candidate, size int) *job.Instance

// Queue assigns offers to a team's jobs. Its state is kept only in memory.
type Queue struct {
	*step.State

	fleet   *fleet.Fleet
	volumes *volume.Volumes
	placers *placement.Placers
	cache   *cache.Cache

	launch  Launcher
	Limiter Limiter
	Pulls   *pull.Pulls

	offers  []*placement.Site
	answers []placement.Answer
	// turns holds the jobs that are waiting for their turn in this round of offers. Between rounds it holds no jobs, but it
	// still tracks each person's usage.
	turns *job.FairQueue
	// launched is the byte size of the launches made in this round of offers. unsent is that of earlier launches not yet sent.
	launched, unsent int

	// limit is the team's quota. others maps each agent to what other frameworks use there. freed maps each agent to
	// what the team has just released there; see FindOthers.
	limit         fleet.Amounts
	others, freed map[string]fleet.Amounts
	// unused is the quota that was left when the agents were last listed. share is the quota minus other frameworks' usage.
	unused, share fleet.Amounts
	// presentSites and presentQuota cache the result of Present, until a launch or the end of the step.
	presentSites []*placement.Site
	presentQuota *placement.Allowance

	// booking describes the resources set aside for the job at the head of the queue, or is nil. planned is when the booking was made.
	booking  *booking
	validity validity
	planned  time.Time
	// ranked is set while any job has a negative priority. In that case, even a job with the default priority can be the head.
	ranked bool

	admission admission

	// request is what the team has asked the allocator for, and status is the allocator's response.
	request request
	status  RequestStatus
	// guarantee is the part of the role's guarantee that other frameworks aren't using. It's unlimited for resources without a guarantee.
	guarantee fleet.Amounts
	// collectUntil is the end of the current or latest period in which a gang may hold offers beyond the fair share.
	collectUntil time.Time
	// gatherUntil is when a gang stops waiting for the rest of its offers. It's zero if no gang is waiting.
	gatherUntil time.Time
	debts       map[string]debt // by agent
	notices     notices
}

// New returns a queue without offers or a quota.
func New(s *step.State, fl *fleet.Fleet, vs *volume.Volumes, ps *placement.Placers, c *cache.Cache, launch Launcher) *Queue {
	return &Queue{
		State: s, fleet: fl, volumes: vs, placers: ps, cache: c,
		Limiter: Limiter{cache: c, limit: fleet.Unlimited()}, turns: job.NewFairQueue(nil), Pulls: pull.New(s, fl, c),
		launch: launch, guarantee: fleet.Unlimited(), debts: map[string]debt{},
		limit: fleet.Unlimited(), unused: fleet.Unlimited(), share: fleet.Unlimited(), others: map[string]fleet.Amounts{}, freed: map[string]fleet.Amounts{},
	}
}

// validity says how stale Queue.booking is. A higher value is more stale, and only planQueue lowers it.
type validity int

const (
	fresh validity = iota
	// doubtful means that a job has changed, so a different job may now be the head of the queue.
	doubtful
	// overtaken means that another job may have taken the booked resources, so jobs behind the head can't rely on the booking.
	overtaken
)

// NoteReview must be called before the core reviews a job, that is, compares the job with its desired state.
func (q *Queue) NoteReview(e *cache.Entry) {
	if q.ranked || e.Spec().Queues() || starves(e, q.Now) || q.booking != nil && q.booking.head == e {
		q.validity = max(q.validity, doubtful)
	}
}

// NoteReviewed must be called after the core has compared a job with its desired state.
func (q *Queue) NoteReviewed(e *cache.Entry) {
	if !e.Wanting() {
		e.FirstSince = time.Time{}
	}
	if slices.Contains(q.request.jobs, e) && !e.Wanting() {
		q.request.noteChange(q.Now)
	} else if e.Wanting() {
		q.request.noteChange(q.Now.Add(requestDelay))
	}
}

// Request queues a job's missing instances, and records why they are waiting.
func (q *Queue) Request(e *cache.Entry, d *placement.Demand) {
	d.Suspects, d.Tolerated, d.Pulled = suspects(e, d.Version, q.Now), math.MaxInt, q.Pulls.Agents(e)
	switch {
	case len(d.Indexes) == 0:
		e.Returning, e.Packing = time.Time{}, cache.Packing{}
	case e.Unrendered(d.Version) != "":
		e.Waiting = e.Unrendered(d.Version)
	case !q.cache.Due(e, e.NotBefore):
		e.Waiting = e.Pausing()
	case q.Limiter.admits(e, d) == 0:
		e.Demands = append(e.Demands, d) // keep the demand, so that an instance can start as soon as another one ends
		q.Limiter.holdBack(e, d)
	case d.Version.Spec.Gang:
		e.Demands, e.Waiting = append(e.Demands, d), q.judgeGang(e, d)
		e.Queued = d.Admissibility != placement.Inadmissible
	case len(d.Suspects) == 0 && q.flowing(e, &d.Version.Spec):
		e.Demands, e.Queued = append(e.Demands, d), true
	default:
		e.Demands, e.Queued = append(e.Demands, d), e.Spec().Type == job.Batch || e.Spec().Queues()
		d.Returns = q.returns(e, d)
		p, different := q.placers.ForDemand(d, q.placers.Vacancies(), e.Instances), d.Indexes
		if p.Uniform() {
			different = different[:1] // all indexes fit on the same agents, so checking one is enough
		}
		if slices.ContainsFunc(different, func(index int) bool { return p.BestFor(index) != nil }) {
			e.Waiting = job.WaitingForOffers
			q.awaitBetter(e, d, p.BestFor(d.Indexes[0]))
			q.awaitEmptier(e, d, p)
			awaitBest(q.cache, e, d, p)
			q.explainQueue(e, d, p)
		} else if !e.Stalled || e.Waiting == "" {
			e.Waiting = p.ExplainFor(d.Indexes[0]) + q.holders(e, p.TakenPorts())
		}
	}
}

const flowTime = 3 * time.Second

// flowing reports whether a job is an array whose instances keep starting and ending. The queue doesn't explain why
// such a job's remaining indexes are waiting, because finding out would mean looking at all agents in every step.
func (q *Queue) flowing(e *cache.Entry, s *job.Spec) bool {
	if !s.IsArray() {
		return false
	}
	latest := step.Last(e.Instances, 1)
	if q.allowanceOf(e, s) == nil { // otherwise, the resources that ended instances freed may go to the job at the head of the queue
		latest = slices.Concat(step.Last(e.Ended, 1), latest)
	}
	return slices.ContainsFunc(latest, func(i *job.Instance) bool { return !q.cache.Due(e, i.Since.Add(flowTime)) })
}

// explainQueue sets e.Waiting if a job fits but can't start: it lacks quota, or the resources are saved for another job or team.
func (q *Queue) explainQueue(e *cache.Entry, d *placement.Demand, p *placement.Placer) {
	allowed := q.allowanceOf(e, &d.Version.Spec)
	switch {
	case q.lacksQuota(&d.Version.Spec):
		e.Waiting = "the team's quota limit has no room for another instance"
	case q.booking != nil && allowed != nil && p.Within(allowed).BestFor(d.Indexes[0]) == nil:
		e.Waiting = q.booking.explain(q.Now)
	case q.isHeldBack(&d.Version.Spec, 1):
		e.Waiting = guaranteedToOthers
	}
}

// lacksQuota reports whether one more instance would exceed the team's quota. Jobs with roles or revocable resources are exempt.
func (q *Queue) lacksQuota(s *job.Spec) bool {
	if q.limit == fleet.Unlimited() || len(s.Roles)+len(s.Task.Revocable) > 0 {
		return false
	}
	_, quota := q.Present()
	return !quota.Admits("", fleet.NeedOf(&s.Task))
}

// ExplainPreemption sets e.Waiting if the job is the head of the queue, and only waits for other jobs' instances to end.
func (q *Queue) ExplainPreemption(e *cache.Entry) {
	if b := q.booking; b != nil && b.head == e && b.soon && e.Queued && len(e.Instances) == 0 && e.Waiting != job.WaitingForOffers {
		e.Waiting = "waiting for preempted or stopped instances to end"
	}
}

const (
	// suspicionTime is how long a job avoids an agent where it has failed.
	suspicionTime = 10 * time.Minute
	// retryPatience is how long a retry waits for the offer of another agent that has room.
	retryPatience = 5 * time.Second
)

// suspects ranks the agents where a version has failed recently and hasn't succeeded since. The latest failure is the most suspect,
// so a job that fails everywhere rotates among the agents. An agent isn't blamed if a service ran there for a while before failing.
func suspects(e *cache.Entry, v *job.Version, now time.Time) (ranks map[string]int) {
	ended := e.LatestEnded()
	if v.Spec.Gang && e.LastFailure != nil { // the gang's other instances can push the failed one out of LatestEnded
		ended = append([]*job.Instance{e.LastFailure}, ended...)
	}
	for n, i := range ended {
		switch {
		case i.Revision != v.Revision || now.Sub(i.Since) >= suspicionTime:
		case i.Phase == job.Succeeded && !v.Spec.Gang:
			delete(ranks, i.Agent)
		case i.Phase == job.Failed && (v.Spec.Type == job.Batch || i.Started.IsZero() || i.Since.Sub(i.Started) < cache.Proven):
			ranks = step.Union(ranks, map[string]int{i.Agent: n + 1})
		}
	}
	return ranks
}

// awaitsOthers reports whether a retry should wait for another agent's offer, since the agent where it failed is often offered first.
func (q *Queue) awaitsOthers(e *cache.Entry, d *placement.Demand) bool {
	if len(d.Suspects) == 0 || d.Version.Spec.Type == job.System {
		return false
	}
	return !q.cache.Due(e, e.LastFailure.Since.Add(retryPatience)) || !q.cache.Due(e, e.NotBefore.Add(retryPatience))
}

// awaitBetter makes a retry skip agents that are more suspect than best, which is the best agent with room, or nil. See suspects.
func (q *Queue) awaitBetter(e *cache.Entry, d *placement.Demand, best *placement.Candidate) {
	if best != nil && !volume.Stateful(d.Version) && q.awaitsOthers(e, d) {
		d.Tolerated = best.Suspicion
	}
}
