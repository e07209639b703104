package fleet

import (
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Rule is a constraint or an affinity.
type Rule struct {
	job.Constraint

	pattern *pattern
	// optional rules match agents without the attribute.
	optional bool
	// broken describes the agents that don't match.
	broken string
}

// RulesOf returns a job's constraints. To run on Windows, or outside the masters' region, a job has to mention that attribute.
func (fl *Fleet) RulesOf(s *job.Spec) []Rule {
	rules := fl.patterns.compile(s.Constraints)
	home := Rule{Constraint: job.Constraint{Attribute: "region", Is: fl.region}, optional: true, broken: "in another region"}
	notWindows := fl.patterns.compile([]job.Constraint{{Attribute: "os", Unlike: "windows"}})[0]
	for _, implied := range []Rule{notWindows, home} {
		if !slices.ContainsFunc(rules, func(r Rule) bool { return r.Attribute == implied.Attribute }) {
			rules = append(rules, implied)
		}
	}
	return rules
}

// AffinitiesOf returns a job's affinities.
func (fl *Fleet) AffinitiesOf(s *job.Spec) []Rule { return fl.patterns.compile(s.Affinities) }

func (p *patterns) compile(constraints []job.Constraint) (rules []Rule) {
	for _, c := range constraints {
		r := Rule{Constraint: c, optional: c.Unlike != "", broken: "without the attribute " + c.Attribute}
		switch {
		case c.Is != "":
			r.broken = fmt.Sprintf("where %s isn't %.200q", c.Attribute, c.Is) // explain shows no more, and quoting 64 KiB is slow
		case c.Like != "":
			r.broken = fmt.Sprintf("where %s isn't like %q", c.Attribute, c.Like)
		case c.Unlike != "":
			r.broken = fmt.Sprintf("where %s is like %q", c.Attribute, c.Unlike)
		}
		if c.Like+c.Unlike != "" {
			r.pattern = p.get(c)
		}
		rules = append(rules, r)
	}
	return rules
}

// Matches reports whether an agent keeps the rule.
func (r *Rule) Matches(a *Agent) bool {
	value, found := a.Attributes[r.Attribute]
	if !found {
		return r.optional
	}
	return (r.Is == "" || r.Is == value) && (r.pattern == nil || r.pattern.matches(value) == (r.Like != ""))
}

// Mismatch describes the first rule that an agent breaks, if any.
func Mismatch(rules []Rule, a *Agent) string {
	for _, r := range rules {
		if !r.Matches(a) {
			return r.broken
		}
	}
	return ""
}
