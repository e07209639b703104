package fleet

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
)

// Rule is a constraint or an affinity.
type Rule struct {
	job.Constraint

	pattern *pattern
	// optional is set if agents without the attribute match, too.
	optional bool
	// broken describes the agents that don't match, such as "in another region".
	broken string
}

// RulesOf returns a job's constraints plus the implied ones. For example, a job avoids Windows unless it has a
// constraint on "os", and avoids remote regions unless it has a constraint on "region".
func (fl *Fleet) RulesOf(s *job.Spec) []Rule {
	rules := fl.patterns.compile(s.Constraints)
	home := Rule{Constraint: job.Constraint{Attribute: "region", Is: fl.region}, optional: true, broken: "in another region"}
	notWindows := fl.patterns.compile([]job.Constraint{{Attribute: "os", Unlike: "windows"}})[0]
	for _, implied := range []Rule{notWindows, home} {
		if !slices.ContainsFunc(rules, func(r Rule) bool { return r.Attribute == implied.Attribute }) {
			rules = append(rules, implied)
		}
	}
	if s.Task.OnCluster() {
		rules = append(rules, Rule{Constraint: job.Constraint{Attribute: clusternet.Attribute, Is: "true"}, broken: withoutNetwork})
	}
	rules = append(rules, fl.addressRules(s.Task.Ports)...)
	if len(s.Task.PrivateNetworks) > 0 {
		rules = append(rules, Rule{Constraint: job.Constraint{Attribute: clusternet.PrivateAttribute, Is: "true"}, broken: withoutPrivate})
	}
	if s.Task.GPUFraction > 0 {
		rules = append(rules, Rule{Constraint: job.Constraint{Attribute: gpupart.Attribute, Is: "true"}, broken: withoutParts})
	}
	return rules
}

// addressRules keeps a task on the agents that have the addresses of its ports. An agent of 0.3.0 would ignore them, and lists none.
func (fl *Fleet) addressRules(ports []job.Port) (rules []Rule) {
	seen := map[string]bool{}
	for _, p := range ports {
		for _, address := range p.HostIPs() {
			if !seen[address] {
				listed := job.Constraint{Attribute: clusternet.AddressesAttribute, Like: "(.*,)?" + regexp.QuoteMeta(address) + "(,.*)?"}
				broken := fmt.Sprintf(withoutAddress, address)
				rules = append(rules, Rule{Constraint: listed, pattern: fl.patterns.get(listed), broken: broken})
			}
			seen[address] = true
		}
	}
	return rules
}

// CheckAddresses refuses a task whose ports have addresses that no agent has. Such a task would wait for good, as after a typo.
func (fl *Fleet) CheckAddresses(s *job.Spec) error {
	rules, why := fl.addressRules(s.Task.Ports), ""
	if len(rules) == 0 {
		return nil
	}
	for _, a := range step.Sorted(fl.Agents) {
		if why = Mismatch(rules, a); why == "" {
			return nil
		}
	}
	if why == "" { // there is no agent yet
		return nil
	}
	return fmt.Errorf("%w: job %q can't publish its ports, because the cluster has only agents %s", job.ErrConflict, s.Name, why)
}

const withoutAddress = "without the address %s (an agent lists its addresses when it starts)"

const withoutParts = "that can't share a GPU (it has no GPUs, or has MIG devices)"

const withoutPrivate = "that can't keep private networks and previews apart (it runs an older release; upgrade it)"

const withoutNetwork = `without the network "cluster" (its plugin is isolator-cluster; networks = ["host"] needs none)`

// AffinitiesOf returns a job's affinities.
func (fl *Fleet) AffinitiesOf(s *job.Spec) []Rule { return fl.patterns.compile(s.Affinities) }

func (p *patterns) compile(constraints []job.Constraint) (rules []Rule) {
	for _, c := range constraints {
		r := Rule{Constraint: c, optional: c.Unlike != "", broken: "without the attribute " + c.Attribute}
		switch {
		case c.Is != "":
			r.broken = fmt.Sprintf("where %s isn't %.200q", c.Attribute, c.Is) // truncate: a value can be 64 KiB, which is slow to quote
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

// Matches reports whether an agent satisfies the rule.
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

const (
	// stepsPerChange is how many regexp matching steps cost one unit of Budget. A unit is the time it takes to change one instance.
	stepsPerChange = 10_000
	// quickMatch is the threshold for caching. A match's result is cached only if the match may take more steps than this.
	quickMatch = 1000
	// maxRemembered limits the size of the pattern cache, in bytes.
	maxRemembered = 16 << 20
	// MaxPlanned is how many bytes of the pattern cache a plan keeps from one job to the next. It's small, since each job is tried once.
	MaxPlanned = 2 << 20
)

// patterns caches compiled regexps and the results of slow matches, because each pass over a job matches its regexps against all agents.
type patterns struct {
	byText map[string]*pattern
	size   int
	// steps is an upper bound on the regexp matching steps since the last call to ChargeMatches.
	steps int
}

type pattern struct {
	all      *patterns
	compiled *regexp.Regexp
	steps    int
	results  map[string]bool
}

func (p *patterns) trim(limit int) {
	if p.byText == nil || p.size > limit {
		p.byText, p.size = map[string]*pattern{}, 0
	}
}

func (p *patterns) get(c job.Constraint) *pattern {
	text := c.Like + c.Unlike
	p.trim(maxRemembered)
	if p.byText[text] == nil {
		// Estimate the regexp's size. It keeps all the memory that was allocated to parse its character classes, which grows with PatternCost.
		const stepSize, leastTables, bytesPerCost = 64, 96 << 10, 8
		tables := max(leastTables, bytesPerCost*c.PatternCost())
		compiled, steps, _ := c.Pattern()
		p.byText[text], p.size = &pattern{p, compiled, steps, map[string]bool{}}, p.size+tables+stepSize*steps
	}
	return p.byText[text]
}

func (p *pattern) matches(value string) bool {
	result, known := p.results[value]
	if known {
		return result
	}
	result, steps := p.compiled.MatchString(value), p.steps*(1+len(value))
	if p.all.steps += steps; steps > quickMatch && p.all.size <= maxRemembered {
		const entrySize = 64
		p.results[value], p.all.size = result, p.all.size+entrySize+len(value)
	}
	return result
}

// ChargeMatches deducts the cost of the regexp matches since the last call from Budget.
func (fl *Fleet) ChargeMatches() {
	changes := fl.patterns.steps / stepsPerChange
	fl.Budget, fl.patterns.steps = fl.Budget-changes, fl.patterns.steps%stepsPerChange
}

// TrimPatterns empties the pattern cache if it's larger than MaxPlanned. Call it between the jobs of a plan.
func (fl *Fleet) TrimPatterns() { fl.patterns.trim(MaxPlanned) }
