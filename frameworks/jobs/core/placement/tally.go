package placement

import (
	"fmt"
	"math"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// tally counts instances by the value of an agent attribute. If it's for a job's spread setting, Constraint has only Attribute set.
type tally struct {
	job.Constraint

	counts map[string]*int
	// open has a counter for each attribute value whose agents could run the job. least is the lowest of these counts.
	open         []*int
	least, total int
	// leaving counts the instances that are being replaced or are ending.
	leaving int
}

func (t *tally) of(value string) *int {
	if t.counts[value] == nil {
		t.counts[value] = new(int)
	}
	return t.counts[value]
}

// admits reports whether an attribute value that already has n instances can take another.
func (t *tally) admits(n int) bool {
	return (t.MaxPer == 0 || n < t.MaxPer) && (t.GroupBy == 0 || n <= t.least) && (!t.Same || n > 0 || t.total == 0)
}

func (t *tally) refresh() {
	if t.least = math.MaxInt; len(t.open) < t.GroupBy {
		t.least = 0
	}
	for _, n := range t.open {
		t.least = min(t.least, *n)
	}
}

func (t *tally) refusal() string {
	switch {
	case t.Same:
		return fmt.Sprintf("with another %s than the other instances", t.Attribute)
	case t.leaving > 0:
		return fmt.Sprintf("at the limit of %d per %s, which counts old instances until they have ended (a rolling update with max_unavailable ends them first)",
			t.MaxPer, t.Attribute)
	case t.MaxPer > 0:
		return fmt.Sprintf("at the limit of %d per %s", t.MaxPer, t.Attribute)
	}
	return fmt.Sprintf("whose %s has more instances than another (group_by)", t.Attribute)
}

func (ps *Placers) countLeaving(tallies []*tally, present, peers []*job.Instance) {
	for _, t := range tallies {
		if t.MaxPer == 0 {
			continue
		}
		ps.Look(len(present))
		for _, i := range job.Without(present, peers) {
			if a := ps.fleet.Agents[i.Agent]; a != nil {
				*t.of(a.Attributes[t.Attribute])++
				t.leaving++
			}
		}
	}
}

func (ps *Placers) tallies(s *job.Spec, rules []fleet.Rule, byAgent map[string]*int) (all []*tally) {
	for _, r := range s.Constraints {
		if r.MaxPer > 0 || r.GroupBy > 0 || r.Same {
			all = append(all, &tally{Constraint: r, counts: map[string]*int{}})
		}
	}
	for _, attribute := range s.Spread {
		all = append(all, &tally{Constraint: job.Constraint{Attribute: attribute}, counts: map[string]*int{}})
	}
	for _, t := range all {
		if ps.Look(len(byAgent)); t.GroupBy > 0 {
			ps.findOpen(t, rules)
		}
		for id, n := range byAgent {
			if a := ps.fleet.Agents[id]; a != nil {
				*t.of(a.Attributes[t.Attribute]) += *n
				t.total += *n
			}
		}
		t.refresh()
	}
	return all
}

// findOpen fills t.open with the attribute values of usable agents that match the rules. It must check agents without offers too.
func (ps *Placers) findOpen(t *tally, rules []fleet.Rule) {
	looks := len(ps.fleet.Agents)
	for _, a := range ps.fleet.Agents {
		if value := a.Attributes[t.Attribute]; t.counts[value] == nil && ps.fleet.Usable(a.ID) {
			if looks += len(rules); fleet.Mismatch(rules, a) == "" {
				t.open = append(t.open, t.of(value))
			}
		}
	}
	ps.Look(looks)
}
