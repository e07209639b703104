package fleet

import (
	"maps"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// These say how long after a change of its attributes an agent keeps the instances whose constraints it breaks.
const (
	// ChangedGrace is for an attribute with another value. A list of agents can be older than the offer that an instance came from.
	ChangedGrace = 5 * time.Second
	// AbsentGrace is for a missing attribute. The hook or plugin that sets it may soon be back.
	AbsentGrace = 2 * time.Minute
)

// noteAttributes sets a.described. known is the previous record of the same agent, or nil.
func (fl *Fleet) noteAttributes(a, known *Agent) {
	if known != nil && maps.Equal(known.Attributes, a.Attributes) {
		a.described = known.described
		return
	}
	a.described = fl.Now
	fl.redescribed = fl.redescribed || known != nil || a.Reregistered
}

// ConstraintsOf returns a job's constraints without the implied ones. Those say only what an instance needs in order to start.
func (fl *Fleet) ConstraintsOf(s *job.Spec) []Rule { return fl.patterns.compile(s.Constraints) }

// Misfit is like Mismatch, for an instance that is already on the agent. It also returns when the instance should leave.
func Misfit(constraints []Rule, a *Agent) (why string, leave time.Time) {
	for _, r := range constraints {
		if r.Matches(a) {
			continue
		}
		if _, found := a.Attributes[r.Attribute]; found {
			return r.broken, a.described.Add(ChangedGrace)
		}
		why, leave = r.broken, a.described.Add(AbsentGrace)
	}
	return why, leave
}
