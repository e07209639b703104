package queue

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// A request tells the master what the team is waiting for, so that the allocator sets resources aside and reclaims what the team has
// lent. The allocator can reclaim the team's unmet guarantee within one notice period, but it grants a request in full or not at all. So
// a request lists only the waiting instances that fit in the unmet guarantee. If none fit, it lists the first gang or a single instance.

// requestDelay is how long a request may lag behind the queue. Most jobs start within this time, and need no request.
const requestDelay = 250 * time.Millisecond

// maxRequested limits the number of instances in a divisible request, so that the request fits in one call to the master.
const maxRequested = 400

// Piece is one part of a request: a number of equally sized instances that the team is waiting for.
type Piece struct {
	// Agent is empty if any agent will do.
	Agent   string
	Amounts fleet.Amounts
	Count   int
}

type request struct {
	pieces []Piece
	jobs   []*cache.Entry
	// divisible is set if some of the requested instances could start without the others.
	divisible bool
	// due is when to rebuild the request. It's zero while the queue hasn't changed.
	due time.Time
	// since is when the pieces last changed, or when the allocator was last reclaiming resources for them.
	since time.Time
	// most limits the number of instances in a divisible request. It's set when a larger request has stalled, and 0 means no limit.
	most int
	// passed lists the jobs whose requests the allocator refused for exceeding the fair share. Until an instance
	// starts, the team skips these jobs and requests resources for the jobs behind them.
	passed []*cache.Entry
}

func (r *request) size() (instances int) {
	for _, p := range r.pieces {
		instances += p.Count
	}
	return instances
}

func (r *request) noteChange(latest time.Time) { r.due = step.Earlier(r.due, latest) }

// noteLaunch schedules a rebuild of the request, so that the allocator doesn't reclaim resources for instances that have already started.
func (r *request) noteLaunch(e *cache.Entry, now time.Time) {
	if !slices.Contains(r.jobs, e) {
		return
	}
	if r.size() > 1 || r.most > 0 || len(r.passed) > 0 || !e.Wanting() {
		r.noteChange(now)
	}
	r.most, r.passed = 0, nil
}

// Pieces returns what the team waits for. Call it after Schedule. The caller must not modify the result.
func (q *Queue) Pieces() []Piece {
	r := &q.request
	if r.due.IsZero() || r.due.After(q.Now) {
		q.WakeAt(r.due)
		return r.pieces
	}
	next := q.makeRequest()
	next.passed = slices.DeleteFunc(r.passed, func(e *cache.Entry) bool { return !e.Wanting() || slices.Contains(next.jobs, e) })
	if next.since, next.most = r.since, r.most; !slices.Equal(next.pieces, r.pieces) {
		next.since = q.Now
	}
	if !slices.Equal(next.jobs, r.jobs) {
		q.cache.TouchAll(func(e *cache.Entry) bool { return q.status.explanation() != "" && e.Wanting() })
		q.status.BeyondShare, q.status.Offered, q.status.Refused = false, false, false // these flags described the previous request's jobs
	}
	if len(next.pieces) == 0 {
		next.most, q.status = 0, RequestStatus{}
	}
	*r = next
	return r.pieces
}

func (q *Queue) makeRequest() request {
	if q.Delivering() {
		return q.undelivered()
	}
	waiting := slices.DeleteFunc(q.waitingInOrder(), func(e *cache.Entry) bool {
		d := e.Demands[0]
		return !e.Spec().CanQueue() || d.Admissibility == placement.Inadmissible || d.Version.Spec.Gang && len(e.Instances) > 0
	})
	if len(waiting) == 0 || !q.fleet.Listed {
		return request{}
	}
	waiting = waiting[:min(len(waiting), maxTried)]
	all, lasting := q.ownOccupants()
	if r := q.withinGuarantee(waiting, all); len(r.pieces) > 0 {
		return r
	}
	present := q.roomBeside(all)
	others := slices.DeleteFunc(slices.Clone(waiting), func(e *cache.Entry) bool { return slices.Contains(q.request.passed, e) })
	passed := slices.DeleteFunc(waiting, func(e *cache.Entry) bool { return !slices.Contains(q.request.passed, e) })
	for _, e := range append(others, passed...) {
		room := present
		if q.booking != nil && q.booking.head == e { // the first job in line can also use what the team's batch instances will free
			room = q.roomBeside(lasting)
		} else if q.behind(e) {
			continue
		}
		if pieces := q.fit(e, 1, room); len(pieces) > 0 {
			return request{pieces: pieces, jobs: []*cache.Entry{e}}
		}
	}
	return request{}
}

// undelivered returns a request for the gang's instances that have been placed, but are still waiting for offers from their agents.
func (q *Queue) undelivered() (r request) {
	for _, launches := range step.Sorted(q.admission.launches) {
		l := launches[0]
		r.pieces = append(r.pieces, Piece{l.Instance.Agent, fleet.NeedOf(&l.Version.Spec.Task).Amounts, len(launches)})
	}
	r.due = q.Now // rebuild right away, because each arriving offer can shrink the request
	return r
}

// withinGuarantee returns a request for the waiting instances that fit in the guarantee alongside the team's current instances.
func (q *Queue) withinGuarantee(waiting []*cache.Entry, own []occupant) (r request) {
	if q.guarantee == fleet.Unlimited() {
		return r
	}
	unmet, room, left := q.guarantee.Minus(usedBy(own)), q.roomBeside(own), cmp.Or(q.request.most, maxRequested)
	// GPU fractions can occupy more whole GPUs than they add up to, so cap the simulation at the unmet guarantee, too.
	room.quota.Total = room.quota.Total.Minus(room.quota.Total.Minus(unmet))
	limiter := q.Limiter
	limiter.used = maps.Clone(limiter.used) // clone the map, because the loop below adds the requested instances to it
	for _, e := range waiting {
		d := firstDemand(e)
		need, gang := amountsOf(&d.Version.Spec.Task), d.Version.Spec.Gang
		n := min(q.timesGuaranteed(need, unmet), limiter.admits(e, d))
		var pieces []Piece
		if gang && n == len(d.Indexes) && (n <= left || len(r.jobs) == 0) || !gang && n > 0 {
			pieces = q.fit(e, min(n, left), room)
		}
		for _, p := range pieces {
			unmet, left = unmet.Minus(p.Amounts.Times(p.Count)), left-p.Count
			limiter.count(e, &d.Version.Spec.Task, p.Count)
		}
		if len(pieces) > 0 {
			r.pieces, r.jobs = append(r.pieces, pieces...), append(r.jobs, e)
			r.divisible = len(r.jobs) > 1 || !gang && r.size() > 1
		}
		if left <= 0 || len(pieces) == 0 && q.booking != nil && q.booking.head == e { // no job may overtake the first job in line
			break
		}
	}
	return r
}

// timesGuaranteed returns how many times a need fits into the unmet guarantee. It's 0 if the need includes no guaranteed resource.
func (q *Queue) timesGuaranteed(need, unmet fleet.Amounts) int {
	times, unlimited := math.MaxInt, fleet.Unlimited()
	for n, amount := range need {
		if amount > 0 && q.guarantee[n] != unlimited[n] {
			times = min(times, int(unmet[n]/amount))
		}
	}
	if times == math.MaxInt {
		return 0
	}
	return times
}

func firstDemand(e *cache.Entry) *placement.Demand {
	return e.Demands[slices.IndexFunc(e.Demands, func(d *placement.Demand) bool { return len(d.Indexes) > 0 })]
}

func (q *Queue) ownOccupants() (all, lasting []occupant) {
	for _, e := range q.cache.Jobs {
		own := Occupants(e)
		if all = append(all, own...); e.Spec().Type != job.Batch {
			lasting = append(lasting, own...)
		}
	}
	return all, lasting
}

// potentialRoom describes the resources that the team could have if all tasks of other teams ended.
type potentialRoom struct {
	sites []*placement.Site
	quota *placement.Allowance
}

func (q *Queue) roomBeside(staying []occupant) potentialRoom {
	sites, quota := q.project(staying)
	for _, s := range sites {
		s.Room.Amounts = s.Room.Amounts.Plus(q.others[s.Agent.ID])
	}
	return potentialRoom{sites, quota}
}

// fit simulates placing up to n instances of a job, or a whole gang. It deducts them from the room, and returns the Pieces to request.
func (q *Queue) fit(e *cache.Entry, n int, room potentialRoom) (pieces []Piece) {
	d := firstDemand(e)
	indexes, need := d.Indexes, fleet.NeedOf(&d.Version.Spec.Task)
	if !d.Version.Spec.Gang {
		indexes = indexes[:n]
	}
	f := q.placers.Try(d, indexes, room.sites, room.quota)
	if len(f.Missing) == len(indexes) || d.Version.Spec.Gang && len(f.Missing) > 0 {
		return nil
	}
	need.Preemptible = d.Version.Spec.Preemptible
	constrained := f.Constrained() || need.Part > 0 // a GPU fraction must run on the same agent as the task that holds the shared GPU
	if constrained {
		sites := q.emptiestFirst(room.sites, need)
		try := func(last int) placement.Fit { return q.placers.Try(d, indexes, sites[:last+1], room.quota) }
		f = try(sort.Search(len(sites)-1, func(last int) bool { return len(try(last).Missing) <= len(f.Missing) }))
	}
	counts, total := f.Counts(), 0
	for _, s := range room.sites {
		if count := counts[s.Agent.ID]; count > 0 {
			s.Room.Amounts, total = s.Room.Amounts.Minus(need.Amounts.Times(count)), total+count
			pieces = append(pieces, piecesOn(s, need, count, room.quota)...)
		}
	}
	if room.quota.Total = room.quota.Total.Minus(need.Amounts.Times(total)); !constrained {
		return []Piece{{"", need.Amounts, total}}
	}
	return pieces
}

// emptiestFirst sorts sites so that those closest to having room for a need come first. Resources that the allocator
// has set aside count as free, so a request keeps naming the same agents unless other agents become emptier.
func (q *Queue) emptiestFirst(sites []*placement.Site, need *fleet.Need) []*placement.Site {
	times := make(map[*placement.Site]float64, len(sites))
	for _, s := range sites {
		times[s] = math.MaxFloat64
		cost := s.Room.Cost(need)
		for n, free := range s.Room.Amounts.Minus(q.others[s.Agent.ID]) {
			if cost[n] > 0 {
				times[s] = min(times[s], free.Float()/cost[n].Float())
			}
		}
	}
	return slices.SortedStableFunc(slices.Values(sites), func(a, b *placement.Site) int { return cmp.Compare(times[b], times[a]) })
}
