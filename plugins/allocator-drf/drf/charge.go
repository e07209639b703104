package drf

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

const (
	// maxFilters is how many filters of a principal may last longer than an interval. Each takes over 100 bytes, besides
	// its resources.
	maxFilters = 125_000
	// maxRefused is how many bytes the resources of these filters may take. In large clusters, it's maxRefusedEach for each agent,
	// which is enough for five ordinary filters that all differ.
	maxRefused     = 16 << 20
	maxRefusedEach = 4 << 10
)

// refusal is what filters refuse, without allocation role. Equal filters that follow each other on an agent share one.
type refusal struct {
	resource.Resources
	bytes int
}

// memoryOf estimates how many bytes a refusal of the resources takes.
func memoryOf(r resource.Resources) int {
	bytes := 64 + r.Size() // the rest is what structures take beyond their encoding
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

// charge makes a principal pay for a refusal once, until the last of its filters with that refusal has expired.
type charge struct {
	effort   *effort
	bytes    int
	expiries int
}

// setRefused makes the resources the agent's latest refusal.
func (a *agent) setRefused(r resource.Resources) {
	if a.refused == nil || !a.refused.Equal(r) {
		a.refused, a.charges = &refusal{Resources: r, bytes: memoryOf(r)}, nil
	}
}

// chargeTo counts a filter with the agent's latest refusal for a principal. It returns nil if there is no limit.
func (a *agent) chargeTo(e *effort) *charge {
	if e == nil {
		return nil
	}
	i := slices.IndexFunc(a.charges, func(c *charge) bool { return c.effort == e })
	if i < 0 {
		i, a.charges = len(a.charges), append(a.charges, &charge{effort: e, bytes: a.refused.bytes})
	}
	c := a.charges[i]
	if c.expiries++; c.expiries == 1 {
		e.refused += c.bytes
	}
	e.expiries++
	return c
}

// refund undoes chargeTo.
func (a *Allocator) refund(c *charge) {
	if c == nil {
		return
	}
	if c.expiries--; c.expiries == 0 {
		c.effort.refused -= c.bytes
	}
	c.effort.expiries--
	a.forgetIfIdle(c.effort)
}

// overcharged reports whether a principal's filters are too many or too large.
func (a *Allocator) overcharged(e *effort) bool {
	return e != nil && (e.expiries > maxFilters || e.refused > max(maxRefused, maxRefusedEach*len(a.list)))
}
