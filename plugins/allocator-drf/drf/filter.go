package drf

import (
	"container/heap"
	"slices"
	"sort"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// filter keeps an agent's resources from being offered again to a client that declined them.
type filter struct {
	client     *client
	refused    *refusal
	until      time.Time
	generation uint64
}

// holds reports whether the filter is still in effect.
func (f *filter) holds(now time.Time) bool {
	return f.generation == f.client.generation && now.Before(f.until)
}

// filtersOf returns where the client's filters are, or would be.
func (a *agent) filtersOf(c *client) (from, to int) {
	from = sort.Search(len(a.filters), func(i int) bool { return a.filters[i].client.number >= c.number })
	for to = from; to < len(a.filters) && a.filters[to].client == c; {
		to++
	}
	return from, to
}

// refuse adds a filter with the latest refusal. It removes filters that have expired or that the new one makes redundant.
func (a *agent) refuse(now time.Time, c *client, until time.Time) {
	from, to := a.filtersOf(c)
	kept := slices.DeleteFunc(a.filters[from:to], func(f filter) bool {
		return !f.holds(now) || (!f.until.After(until) && a.refused.Contains(f.refused.Resources))
	})
	const most = 32 // otherwise, a client could pile them up by declining other ports each time
	kept = slices.Delete(kept, 0, max(0, len(kept)+1-most))
	a.filters = slices.Replace(a.filters, from+len(kept), to, filter{client: c, refused: a.refused, until: until, generation: c.generation})
}

// filtered reports whether the client has declined all of the resources, and until when it doesn't want
// them.
func (a *agent) filtered(now time.Time, c *client, r resource.Resources) (until time.Time, filtered bool) {
	from, to := a.filtersOf(c)
	for _, f := range a.filters[from:to] {
		if f.holds(now) && f.refused.Contains(r) && f.until.After(until) {
			until, filtered = f.until, true
		}
	}
	return until, filtered
}

// unfilter removes the agent's filters that are no longer in effect, and reports whether there were any. It handles all clients in one pass:
// a principal can end thousands of filters at once, and closing the gap after each would take seconds.
func (a *agent) unfilter(now time.Time) bool {
	before := len(a.filters)
	a.filters = shrunk(slices.DeleteFunc(a.filters, func(f filter) bool { return !f.holds(now) }))
	if !slices.ContainsFunc(a.filters, func(f filter) bool { return f.refused == a.refused }) {
		a.refused, a.charges = nil, nil // no filter uses this refusal anymore, and it may list hundreds of volumes that are gone
	}
	return len(a.filters) < before
}

// expiry is the time at which a filter expires.
type expiry struct {
	at         time.Time
	agent      *agent
	client     *client
	charge     *charge // nil if there is no limit
	generation uint64  // of the filter
	number     uint64  // breaks ties
}

// expiries is a heap with the earliest expiry first.
type expiries []expiry

func (e expiries) Len() int { return len(e) }

func (e expiries) Less(i, j int) bool {
	if !e[i].at.Equal(e[j].at) {
		return e[i].at.Before(e[j].at)
	}
	return e[i].number < e[j].number
}

func (e expiries) Swap(i, j int) { e[i], e[j] = e[j], e[i] }

// Push implements heap.Interface.
func (e *expiries) Push(x any) { *e = append(*e, x.(expiry)) }

// Pop implements heap.Interface.
func (e *expiries) Pop() any {
	last := len(*e) - 1
	x := (*e)[last]
	(*e)[last] = expiry{}
	*e = (*e)[:last]
	return x
}

// expire removes filters that have expired and marks their agents, since the resources may be wanted now.
func (a *Allocator) expire(now time.Time) {
	a.expires++
	for len(a.expiries) > 0 && !a.expiries[0].at.After(now) {
		e := heap.Pop(&a.expiries).(expiry) // the heap has only this type
		if a.refund(e.charge); e.agent.gone || e.agent.expired == a.expires {
			continue
		}
		if e.agent.expired = a.expires; e.agent.unfilter(now) {
			a.mark(e.agent)
		}
	}
}

// filterFor adds a filter that lasts for the given time, but at least one allocation interval. If the
// principal has too many or too large ones, it lasts just that interval.
func (a *Allocator) filterFor(now time.Time, ag *agent, c *client, refused resource.Resources, refuse time.Duration) {
	ag.setRefused(refused)
	e := c.framework.effort
	charged := ag.chargeTo(e)
	if a.overcharged(e) && now.Sub(a.recounted).Abs() >= recountInterval {
		a.recounted = now
		latest, charges := ag.refused, ag.charges // compact drops them if no filter has that refusal yet
		a.compact()
		ag.refused, ag.charges = latest, charges
	}
	if a.overcharged(e) {
		refuse = 0
	}
	until := now.Add(max(refuse, a.settings.interval))
	ag.refuse(now, c, until)
	a.numbers++
	heap.Push(&a.expiries, expiry{at: until, agent: ag, client: c, charge: charged, generation: c.generation, number: a.numbers})
	if len(a.expiries) >= a.compactAt {
		a.compact()
	}
}

// recountInterval is how often a principal at its limit may cause a compact. Until then, its cleared filters still count.
const recountInterval = 10 * time.Second

// leastCompact is the number of expiries below which compact isn't worth calling.
const leastCompact = 1024

// compact removes filters that were cleared or replaced, and their expiries. Without it, a framework that
// declines for a year and revives again and again would use more and more memory.
func (a *Allocator) compact() {
	for _, ag := range a.list {
		ag.unfilter(time.Time{})
	}
	a.expiries = slices.DeleteFunc(a.expiries, func(e expiry) bool {
		from, to := e.agent.filtersOf(e.client)
		void := e.agent.gone || !slices.ContainsFunc(e.agent.filters[from:to], func(f filter) bool {
			return f.until.Equal(e.at) && f.generation == e.generation
		})
		if void {
			a.refund(e.charge)
		}
		return void
	})
	heap.Init(&a.expiries)
	a.compactAt = max(2*len(a.expiries), leastCompact)
}
