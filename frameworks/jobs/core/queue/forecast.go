package queue

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// forecastWork limits how many agents and instances one forecast looks at, because a forecast blocks the team's launches.
const forecastWork = 100_000

// forecast simulates the queue. It assumes that instances run until their timeout, that jobs start in order, and that
// the usage of other frameworks stays the same.
type forecast struct {
	*Queue

	at time.Time
	// ending has the instances with a known end time, soonest first. staying has the other instances.
	ending  []unit
	staying []occupant
	work    int
	// fair holds the jobs that haven't started yet. It also tracks each person's usage at the simulated time.
	fair *job.FairQueue
}

// Forecast estimates the latest time at which each queued job's next instance will have room. It omits jobs whose start
// can't be derived from timeouts, and jobs far back in a long queue. It changes nothing.
func (q *Queue) Forecast() map[string]time.Time {
	starts := map[string]time.Time{}
	if !q.fleet.Listed {
		return starts
	}
	defer func(budget int) { q.Budget = budget }(q.Budget)
	f := &forecast{Queue: q, at: q.Now, fair: q.fairQueue()}
	for _, e := range q.cache.Find(func(e *cache.Entry) bool { return len(e.Instances) > 0 }) {
		for _, o := range Occupants(e) {
			f.add(o, 1)
		}
	}
	for e := f.next(); e != nil; e = f.next() {
		start, complete := f.play(e)
		if start.Equal(q.Now) { // the job waits for something other than resources, so later jobs can't be forecast
			break
		}
		if !start.IsZero() {
			starts[e.Name] = start
		}
		if f.work > forecastWork || !complete && q.keepsRoomFor(e, q.Now.Add(starvationTime)) {
			break
		}
	}
	return starts
}

// next removes and returns the job that starts next, or nil. It may advance f.at first, because the order changes as instances end.
func (f *forecast) next() *cache.Entry {
	advanced := false
	for j := f.fair.First(); j != nil; j = f.fair.First() {
		switch e := f.cache.Jobs[j.Name]; {
		case !e.Queued || !e.Spec().CanQueue():
			f.fair.Remove(j)
		case !advanced && f.fair.Contested():
			f.advance(firstDemand(e))
			advanced = true
		default:
			f.fair.Remove(j)
			return e
		}
	}
	return nil
}

// endOf returns the latest time at which an instance frees its resources, or zero if that's unknown. It also returns
// zero if a batch job runs only some of its indexes at once, because the next index takes over the resources.
func endOf(o occupant, now time.Time) time.Time {
	switch s := o.spec; {
	case s.Type == job.Batch && s.AtOnce() < *s.Count:
		return time.Time{}
	case !job.Live(o.Instance):
		return o.Since.Add(s.Task.KillTimeout.Value())
	case s.Type != job.Batch || s.Restart.Timeout.Value() == 0:
		return time.Time{}
	default:
		return latestEnd(s, cmp.Or(o.Started, now.Add(startTime)))
	}
}

func (f *forecast) add(o occupant, count int) {
	ends := endOf(o, f.at)
	if ends.IsZero() {
		f.staying = append(f.staying, o)
		return
	}
	f.ending = append(f.ending, unit{occupants: []occupant{o}, ends: ends, count: count})
}

// play simulates starting a job's missing instances as early as they fit. It returns the first instance's start time
// (zero if none fits), and whether all instances have started.
func (f *forecast) play(e *cache.Entry) (first time.Time, complete bool) {
	d := *firstDemand(e)
	s := &d.Version.Spec
	for len(d.Indexes) > 0 && f.work <= forecastWork {
		fit, found := f.advance(&d)
		if !found {
			break
		}
		counts := fit.Counts()
		for agent, amounts := range fit.Taken() {
			i := &job.Instance{Job: e.Name, Agent: agent, Phase: job.Starting}
			f.add(occupant{i, s, &fleet.Need{Amounts: amounts, Ports: fleet.NeedOf(&s.Task).Ports}}, counts[agent])
			f.fair.Serve(&e.Job, counts[agent])
		}
		first, d.Indexes = cmp.Or(first, f.at), fit.Missing
	}
	return first, len(d.Indexes) == 0
}

// advance moves the simulated time forward until one instance of the demand fits, or all instances if it's a gang. If
// that never happens, the time is unchanged.
func (f *forecast) advance(d *placement.Demand) (_ placement.Fit, found bool) {
	slices.SortStableFunc(f.ending, func(a, b unit) int { return a.ends.Compare(b.ends) })
	needed := d.Indexes
	if !d.Version.Spec.Gang {
		needed = needed[:1]
	}
	gone := sort.Search(len(f.ending)+1, func(n int) bool { return len(f.try(d, needed, n).Missing) == 0 })
	if gone > len(f.ending) {
		return placement.Fit{}, false
	}
	if gone > 0 && f.ending[gone-1].ends.After(f.at) {
		f.at = f.ending[gone-1].ends
	}
	for ; len(f.ending) > 0 && !f.ending[0].ends.After(f.at); f.ending = f.ending[1:] {
		f.fair.Count(&f.cache.Jobs[f.ending[0].occupants[0].Job].Job, -f.ending[0].count)
	}
	return f.try(d, d.Indexes, 0), true
}

func (f *forecast) try(d *placement.Demand, indexes []int, gone int) placement.Fit {
	left := slices.Clip(f.staying)
	for _, u := range f.ending[gone:] {
		left = append(left, u.occupants...)
	}
	sites, quota := f.project(left)
	f.withoutHeldBack(&d.Version.Spec, sites, left, quota)
	f.work += len(left) + len(sites) + len(indexes)
	return f.placers.Try(d, indexes, sites, quota)
}

// Missing returns how many instances each waiting job has yet to launch, including replacements for running instances.
func (q *Queue) Missing() map[string]int {
	missing := map[string]int{}
	for _, e := range q.cache.Find((*cache.Entry).Wanting) {
		for _, d := range e.Demands {
			missing[e.Name] += len(d.Indexes)
		}
	}
	return missing
}
