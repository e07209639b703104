package job

import (
	"errors"
	"regexp"
	"regexp/syntax"
	"slices"

	"github.com/mezzo-cluster/mezzo/internal/encoding/regexcost"
)

// PatternCost adds up the PatternCost of a job's constraints and affinities.
func (s *Spec) PatternCost() (sum int) {
	for _, c := range slices.Concat(s.Constraints, s.Affinities) {
		sum += c.PatternCost()
	}
	return sum
}

// PatternCost estimates how long it takes to compile Like or Unlike, without compiling it. An ordinary character costs 1.
func (c Constraint) PatternCost() int { return regexcost.Of(c.Like + c.Unlike) }

// maxJobSteps limits the steps of a job's expressions together, so that trying them on an agent takes under a millisecond.
const maxJobSteps = 2000

// Pattern compiles Like or Unlike. At worst, matching takes that many steps for each byte of a value.
func (c Constraint) Pattern() (_ *regexp.Regexp, steps int, _ error) {
	text, tooLarge := c.Like+c.Unlike, errors.New("the regular expression is too large")
	// Every use of a Unicode class costs several kilobytes.
	const maxText, maxSteps, maxRunes = 512, 1000, 20_000
	if len(text) > maxText {
		return nil, 0, tooLarge
	}
	tree, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return nil, 0, err
	}
	if fewestSteps(tree) > maxSteps { // compiling it could take over 100 MB
		return nil, 0, tooLarge
	}
	program, err := syntax.Compile(tree.Simplify())
	if err != nil || len(program.Inst) > maxSteps {
		return nil, 0, tooLarge
	}
	runes := 0
	for _, step := range program.Inst {
		if runes += len(step.Rune); runes > maxRunes {
			return nil, 0, tooLarge
		}
	}
	// Without the empty group, the library would build a faster program that has copies of the tables for every branch.
	re, err := regexp.Compile("()^(?:" + text + ")$")
	return re, len(program.Inst), err
}

// fewestSteps returns roughly how many steps an expression compiles to. It may be a few times too low.
func fewestSteps(re *syntax.Regexp) int {
	steps := 0
	for _, sub := range re.Sub {
		steps += fewestSteps(sub)
	}
	switch re.Op {
	case syntax.OpLiteral:
		return len(re.Rune)
	case syntax.OpRepeat:
		return steps * max(re.Min, re.Max, 1)
	case syntax.OpConcat:
		return steps
	default:
		return steps + 1
	}
}
