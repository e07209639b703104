package allocator

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"sync"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// RoleConstraints restricts which agents a framework can be offered in a role. An agent must satisfy at
// least one of the groups. There is at least one group.
type RoleConstraints struct{ Groups []ConstraintGroup }

// ConstraintGroup is satisfied if all of its constraints are. There is at least one.
type ConstraintGroup struct{ Constraints []Constraint }

// Selector is the property of an agent that a constraint checks.
type Selector uint8

const (
	// SelectAttribute is the first attribute with the constraint's name.
	SelectAttribute Selector = iota
	// SelectHostname is the agent's hostname.
	SelectHostname
	// SelectRegion is the region of its fault domain.
	SelectRegion
	// SelectZone is the zone of its fault domain.
	SelectZone
)

// Predicate is what a constraint requires of the value.
type Predicate uint8

const (
	// Exists requires that there is a value.
	Exists Predicate = iota
	// NotExists requires that there is no value.
	NotExists
	// TextEquals requires that the value is the constraint's text. Values that aren't text also satisfy it.
	TextEquals
	// TextNotEquals requires a value other than the constraint's text, or no value.
	TextNotEquals
	// TextMatches requires that the whole value matches the constraint's regular expression (RE2). Values
	// that aren't text also satisfy it.
	TextMatches
	// TextNotMatches requires a value that doesn't match the regular expression, or no value.
	TextNotMatches
)

// Constraint is a condition on an agent. Make it with NewConstraint.
type Constraint struct {
	selector  Selector
	name      string
	predicate Predicate
	text      string
	re        *expression
}

// expression is a regular expression that is compiled when it's first used. Each update of a framework repeats all of its
// constraints, which can take megabytes once compiled, and most of these copies are never used.
type expression struct {
	once     sync.Once
	compiled *regexp.Regexp
}

// matches reports whether a value matches the expression in text, which must be valid and the same in every call.
func (e *expression) matches(text, value string) bool {
	e.once.Do(func() { e.compiled = regexp.MustCompile(anchored(text)) })
	return e.compiled.MatchString(value)
}

// anchored makes an expression match only whole values. The empty group keeps Go from adding a one-pass program, whose size can be
// the square of the expression's.
func anchored(text string) string { return `()\A(?:` + text + `)\z` }

// NewConstraint validates a constraint. attribute is the attribute's name for SelectAttribute.
// text is the value or the regular expression, for predicates that need one.
func NewConstraint(s Selector, attribute string, p Predicate, text string) (Constraint, error) {
	c := Constraint{selector: s, name: attribute, predicate: p, text: text}
	switch {
	case s > SelectZone:
		return Constraint{}, fmt.Errorf("unknown selector %d", s)
	case p > TextNotMatches:
		return Constraint{}, fmt.Errorf("unknown predicate %d", p)
	case p == TextMatches || p == TextNotMatches:
		if _, err := syntax.Parse(anchored(text), syntax.Perl); err != nil { // if it parses, it compiles
			return Constraint{}, fmt.Errorf("compile constraint %q: %w", text, err)
		}
		c.re = &expression{}
	}
	return c, nil
}

// Selector returns the property that the constraint checks.
func (c Constraint) Selector() Selector { return c.selector }

// Attribute returns the attribute's name, for SelectAttribute.
func (c Constraint) Attribute() string { return c.name }

// Predicate returns what the constraint requires.
func (c Constraint) Predicate() Predicate { return c.predicate }

// Text returns the value or the regular expression.
func (c Constraint) Text() string { return c.text }

// Match reports whether the agent satisfies the constraints.
func (r RoleConstraints) Match(a *Agent) bool {
	return slices.ContainsFunc(r.Groups, func(g ConstraintGroup) bool { return g.match(a) })
}

func (g ConstraintGroup) match(a *Agent) bool {
	for i := range g.Constraints {
		if !g.Constraints[i].Match(a) {
			return false
		}
	}
	return true
}

// Match reports whether the agent satisfies the constraint. As in Mesos, a value that isn't text satisfies
// all four text predicates.
func (c *Constraint) Match(a *Agent) bool {
	value, isText, found := c.value(a)
	switch c.predicate {
	case Exists:
		return found
	case NotExists:
		return !found
	}
	negative := c.predicate == TextNotEquals || c.predicate == TextNotMatches
	switch {
	case !found:
		return negative
	case !isText:
		return true
	case c.re != nil:
		return c.re.matches(c.text, value) != negative
	default:
		return (value == c.text) != negative
	}
}

// value returns the value to check, whether it's text, and whether it exists.
func (c *Constraint) value(a *Agent) (text string, isText, found bool) {
	switch c.selector {
	case SelectHostname:
		return a.Hostname, true, true
	case SelectRegion:
		return a.Region, true, a.Region != ""
	case SelectZone:
		return a.Zone, true, a.Zone != ""
	}
	for i := range a.Attributes {
		if a.Attributes[i].Name == c.name {
			return attributeText(&a.Attributes[i])
		}
	}
	return "", false, false
}

func attributeText(a *resource.Attribute) (text string, isText, found bool) {
	return a.Text, a.Kind == resource.AttributeText, true
}
