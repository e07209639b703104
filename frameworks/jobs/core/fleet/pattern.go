package fleet

import (
	"regexp"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	// stepsPerChange is how many steps of matching take as long as changing an instance.
	stepsPerChange = 10_000
	// quickMatch is how many steps a match can take without being worth remembering.
	quickMatch = 1000
	// maxRemembered limits the memory of patterns, in bytes.
	maxRemembered = 16 << 20
	// MaxPlanned is how much of that a plan keeps from one job to the next. It has its own patterns, and tries each job only once.
	MaxPlanned = 2 << 20
)

// patterns remembers regular expressions and their slow results. Every review tries a job's expressions on all agents again.
type patterns struct {
	byText map[string]*pattern
	size   int
	// steps is an upper bound for the steps that matches have taken since the core last charged for them.
	steps int
}

// pattern is a regular expression.
type pattern struct {
	all      *patterns
	compiled *regexp.Regexp
	steps    int
	results  map[string]bool
}

// trim forgets all expressions if they take more than limit bytes.
func (p *patterns) trim(limit int) {
	if p.byText == nil || p.size > limit {
		p.byText, p.size = map[string]*pattern{}, 0
	}
}

// get returns the expression of a valid constraint.
func (p *patterns) get(c job.Constraint) *pattern {
	text := c.Like + c.Unlike
	p.trim(maxRemembered)
	if p.byText[text] == nil {
		// A compiled character class keeps all the memory that the parser needed for it, which grows with the cost.
		const stepSize, leastTables, bytesPerCost = 64, 80 << 10, 8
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

// ChargeMatches takes the latest matches from the budget.
func (fl *Fleet) ChargeMatches() {
	changes := fl.patterns.steps / stepsPerChange
	fl.Budget, fl.patterns.steps = fl.Budget-changes, fl.patterns.steps%stepsPerChange
}

// TrimPatterns frees memory between the jobs of a plan.
func (fl *Fleet) TrimPatterns() { fl.patterns.trim(MaxPlanned) }
