package cluster

import (
	"container/heap"
	"slices"
	"sort"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Filter keeps an agent's resources from being offered again to a client that declined them.
type Filter struct {
	Client     *Client
	Refused    *Refusal
	Until      time.Time
	generation uint64
}

// Holds reports whether the filter is still in effect.
func (f *Filter) Holds(now time.Time) bool {
	return f.generation == f.Client.Generation && now.Before(f.Until)
}

// filtersOf returns the range of the client's filters in a.Filters. If there are none, both indexes are the insertion point.
func (a *Agent) filtersOf(c *Client) (from, to int) {
	from = sort.Search(len(a.Filters), func(i int) bool { return a.Filters[i].Client.Number >= c.Number })
	for to = from; to < len(a.Filters) && a.Filters[to].Client == c; {
		to++
	}
	return from, to
}

// refuse adds a filter for a.refused. It removes the client's filters that have expired or that the new filter makes redundant.
func (a *Agent) refuse(now time.Time, c *Client, until time.Time) {
	from, to := a.filtersOf(c)
	kept := slices.DeleteFunc(a.Filters[from:to], func(f Filter) bool {
		return !f.Holds(now) || (!f.Until.After(until) && a.refused.Contains(f.Refused.Resources))
	})
	const most = 32 // filters per client; otherwise, a client could pile up filters by declining different ports each time
	kept = slices.Delete(kept, 0, max(0, len(kept)+1-most))
	a.Filters = slices.Replace(a.Filters, from+len(kept), to, Filter{Client: c, Refused: a.refused, Until: until, generation: c.Generation})
}

// Filtered reports whether one of the client's filters covers all of r. If so, it also returns when r stops being filtered.
func (a *Agent) Filtered(now time.Time, c *Client, r resource.Resources) (until time.Time, filtered bool) {
	from, to := a.filtersOf(c)
	for _, f := range a.Filters[from:to] {
		if f.Holds(now) && f.Refused.Contains(r) && f.Until.After(until) {
			until, filtered = f.Until, true
		}
	}
	return until, filtered
}

// unfilter removes the agent's filters that are no longer in effect, and reports whether it removed any. It handles all clients
// in one pass, because a principal can clear thousands of filters at once, and deleting them one by one would take seconds.
func (a *Agent) unfilter(now time.Time) bool {
	before := len(a.Filters)
	a.Filters = vector.Shrunk(slices.DeleteFunc(a.Filters, func(f Filter) bool { return !f.Holds(now) }))
	if !slices.ContainsFunc(a.Filters, func(f Filter) bool { return f.Refused == a.refused }) {
		a.refused, a.charges = nil, nil // no filter uses this refusal anymore, and it may list hundreds of volumes that are gone
	}
	return len(a.Filters) < before
}

// Expiry is the time at which a filter expires.
type Expiry struct {
	At         time.Time
	Agent      *Agent
	client     *Client
	charge     *charge // nil if there is no limit
	generation uint64  // the filter's generation
	number     uint64  // breaks ties
}

// expiries is a heap with the earliest expiry first.
type expiries []Expiry

func (e expiries) Len() int { return len(e) }

func (e expiries) Less(i, j int) bool {
	if !e[i].At.Equal(e[j].At) {
		return e[i].At.Before(e[j].At)
	}
	return e[i].number < e[j].number
}

func (e expiries) Swap(i, j int) { e[i], e[j] = e[j], e[i] }

// Push implements heap.Interface.
func (e *expiries) Push(x any) { *e = append(*e, x.(Expiry)) }

// Pop implements heap.Interface.
func (e *expiries) Pop() any {
	last := len(*e) - 1
	x := (*e)[last]
	(*e)[last] = Expiry{}
	*e = (*e)[:last]
	return x
}

// Expire removes expired filters. It marks their agents for the next cycle, because the clients may want the resources now.
func (st *State) Expire(now time.Time) {
	st.Expires++
	for len(st.Expiries) > 0 && !st.Expiries[0].At.After(now) {
		e := heap.Pop(&st.Expiries).(Expiry) // safe: the heap holds only Expiry values
		if st.refund(e.charge); e.Agent.Gone || e.Agent.expired == st.Expires {
			continue
		}
		if e.Agent.expired = st.Expires; e.Agent.unfilter(now) {
			st.Mark(e.Agent)
		}
	}
}

// FilterFor adds a filter that lasts for the given time, but at least one allocation interval. If the principal's
// filters are too many or too large, the new filter lasts only one interval.
func (st *State) FilterFor(now time.Time, ag *Agent, c *Client, refused resource.Resources, refuse time.Duration) {
	ag.setRefused(refused)
	e := c.Framework.Effort
	charged := ag.chargeTo(e)
	if st.overcharged(e) && now.Sub(st.recounted).Abs() >= recountInterval {
		st.recounted = now
		latest, charges := ag.refused, ag.charges // Compact may clear these fields, because the filter that needs them isn't added yet
		st.Compact()
		ag.refused, ag.charges = latest, charges
	}
	if st.overcharged(e) {
		refuse = 0
	}
	until := now.Add(max(refuse, st.Interval))
	ag.refuse(now, c, until)
	st.numbers++
	heap.Push(&st.Expiries, Expiry{At: until, Agent: ag, client: c, charge: charged, generation: c.Generation, number: st.numbers})
	if len(st.Expiries) >= st.compactAt {
		st.Compact()
	}
}

// recountInterval limits how often FilterFor calls Compact when a principal is over its filter limit. Compact can bring
// the principal back under the limit, because cleared filters still count until Compact removes them.
const recountInterval = 10 * time.Second

// LeastCompact is the minimum length of State.Expiries at which Compact is worth calling.
const LeastCompact = 1024

// Compact removes filters that were cleared or replaced, and their expiries. Without Compact, a framework could use
// more and more memory by repeatedly setting a year-long filter and then reviving offers.
func (st *State) Compact() {
	for _, ag := range st.AgentList {
		ag.unfilter(time.Time{})
	}
	st.Expiries = slices.DeleteFunc(st.Expiries, func(e Expiry) bool {
		from, to := e.Agent.filtersOf(e.client)
		void := e.Agent.Gone || !slices.ContainsFunc(e.Agent.Filters[from:to], func(f Filter) bool {
			return f.Until.Equal(e.At) && f.generation == e.generation
		})
		if void {
			st.refund(e.charge)
		}
		return void
	})
	heap.Init(&st.Expiries)
	st.compactAt = max(2*len(st.Expiries), LeastCompact)
}

// DropFilters removes the client's filters on the agent.
func (a *Agent) DropFilters(c *Client) {
	from, to := a.filtersOf(c)
	a.Filters = slices.Delete(a.Filters, from, to)
}

const (
	// MaxFilters limits a principal's filters. Beyond the limit, new filters last only one allocation interval. Each
	// filter takes over 100 bytes, not counting its resources.
	MaxFilters = 125_000
	// MaxRefused limits the memory for the resources in a principal's filters, in bytes. In a large cluster, the limit
	// is maxRefusedEach bytes per agent instead, which is enough for five different filters of ordinary size.
	MaxRefused     = 16 << 20
	maxRefusedEach = 4 << 10
)

// Refusal holds a filter's resources, without an allocation role. An agent's consecutive filters share a Refusal if the resources match.
type Refusal struct {
	resource.Resources
	Bytes int
}

// memoryOf estimates the size in bytes of a Refusal that holds the given resources.
func memoryOf(r resource.Resources) int {
	bytes := 64 + r.Size() // the constants estimate the structs' overhead beyond their encoded size
	for x := range r.All() {
		bytes += 104 + 16*len(x.Set)
		for i := range x.Reservations {
			bytes += 64 + 32*len(x.Reservations[i].Labels)
		}
		if x.Disk != nil {
			bytes += 256
		}
	}
	return bytes
}

// charge counts a Refusal's bytes against a principal's limit. The bytes count only once, however many of the
// principal's filters share the Refusal.
type charge struct {
	effort   *Effort
	bytes    int
	expiries int
}

func (a *Agent) setRefused(r resource.Resources) {
	if a.refused == nil || !a.refused.Equal(r) {
		a.refused, a.charges = &Refusal{Resources: r, Bytes: memoryOf(r)}, nil
	}
}

// chargeTo counts a new filter for a.refused against a principal's limits. It returns nil if the principal has no limits.
func (a *Agent) chargeTo(e *Effort) *charge {
	if e == nil {
		return nil
	}
	i := slices.IndexFunc(a.charges, func(c *charge) bool { return c.effort == e })
	if i < 0 {
		i, a.charges = len(a.charges), append(a.charges, &charge{effort: e, bytes: a.refused.Bytes})
	}
	c := a.charges[i]
	if c.expiries++; c.expiries == 1 {
		e.Refused += c.bytes
	}
	e.Expiries++
	return c
}

// refund undoes chargeTo.
func (st *State) refund(c *charge) {
	if c == nil {
		return
	}
	if c.expiries--; c.expiries == 0 {
		c.effort.Refused -= c.bytes
	}
	c.effort.Expiries--
	st.forgetIfIdle(c.effort)
}

// overcharged reports whether a principal's filters are too many or too large.
func (st *State) overcharged(e *Effort) bool {
	return e != nil && (e.Expiries > MaxFilters || e.Refused > max(MaxRefused, maxRefusedEach*len(st.AgentList)))
}
