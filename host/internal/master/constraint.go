package master

import (
	"errors"
	"fmt"
	"maps"
	"regexp/syntax"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/internal/encoding/regexcost"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// allocatorParts are the parts of a framework's description that only the allocator needs, compiled.
type allocatorParts struct {
	least       map[string][]resource.Quantities
	constraints map[string]allocator.RoleConstraints
	leastSize   int // see minimumsSize
}

// maxMinimums limits how many minimums a framework's offer_filters can have, for all roles together.
const maxMinimums = 2 * MaxRoles

// minimumsSize estimates the memory that the result of minAllocatableOf takes, here or in the allocator. See textWeight.
func minimumsSize(info *mesos.FrameworkInfo) int {
	const overhead = 128
	parts, text := 0, 0
	for _, filters := range info.GetOfferFilters() {
		parts++
		text += proto.Size(filters)
		for _, q := range filters.GetMinAllocatableResources().GetQuantities() {
			parts += 1 + len(q.GetQuantities())
		}
	}
	return overhead*parts + textWeight*text
}

// minAllocatableOf reads FrameworkInfo.offer_filters: the smallest resources worth offering, by role.
func minAllocatableOf(info *mesos.FrameworkInfo) (map[string][]resource.Quantities, error) {
	if len(info.GetOfferFilters()) == 0 {
		return nil, nil
	}
	out, all := map[string][]resource.Quantities{}, 0
	for _, role := range slices.Sorted(maps.Keys(info.GetOfferFilters())) {
		if err := resource.ValidateRole(role); err != nil {
			return nil, fmt.Errorf("'FrameworkInfo.offer_filters' contains invalid role %q: %w", role, err)
		}
		least := info.GetOfferFilters()[role].GetMinAllocatableResources()
		if least == nil {
			continue
		}
		if all += len(least.GetQuantities()); all > maxMinimums {
			return nil, fmt.Errorf("'FrameworkInfo.offer_filters' has more than %d minimums", maxMinimums)
		}
		sets := []resource.Quantities{}
		for _, q := range least.GetQuantities() {
			set, err := wire.QuantitiesFromMesos(q.GetQuantities())
			if err != nil {
				return nil, fmt.Errorf("'FrameworkInfo.offer_filters' of role %q is invalid: %w", role, err)
			}
			sets = append(sets, set)
		}
		out[role] = sets
	}
	return out, nil
}

// Constraints are a framework's compiled offer constraints. The zero value has none.
type Constraints struct {
	message *scheduler.OfferConstraints
	byRole  map[string]allocator.RoleConstraints
	invalid error
}

// CompileConstraints prepares constraints for an event. If they are invalid, the master refuses the event. Regular expressions are too slow for
// the master's loop, so don't call it there. in must not be modified afterwards.
func CompileConstraints(in *scheduler.OfferConstraints) Constraints {
	byRole, err := constraintsOf(in)
	return Constraints{message: in, byRole: byRole, invalid: err}
}

// constraintsOf compiles a framework's offer constraints.
func constraintsOf(in *scheduler.OfferConstraints) (map[string]allocator.RoleConstraints, error) {
	if len(in.GetRoleConstraints()) == 0 {
		return nil, nil
	}
	if n := len(in.GetRoleConstraints()); n > MaxRoles {
		return nil, fmt.Errorf("offer constraints for %d roles exceed the limit of %d", n, MaxRoles)
	}
	c := constraintCompiler{}
	out := map[string]allocator.RoleConstraints{}
	for _, role := range slices.Sorted(maps.Keys(in.GetRoleConstraints())) {
		if err := resource.ValidateRole(role); err != nil {
			return nil, fmt.Errorf("offer constraints have an invalid role: %w", err)
		}
		one, err := c.role(in.GetRoleConstraints()[role])
		if err != nil {
			return nil, fmt.Errorf("offer constraints of role %q are invalid: %w", role, err)
		}
		out[role] = one
	}
	return out, nil
}

// As in Mesos, a regular expression may compile to at most maxProgram instructions. All expressions of a
// framework together may have maxPrograms, which compile in a few milliseconds. Even the shortest takes about as long as
// minProgram instructions. Text longer than maxRegex isn't even parsed.
const (
	minProgram  = 5
	maxProgram  = 100
	maxPrograms = 10_000
	maxRegex    = 1024
	// maxConstraints limits the total length of the names and values in a framework's constraints, in bytes.
	maxConstraints = 256 << 10
)

// constraintCompiler compiles the constraints of one framework.
type constraintCompiler struct {
	programs, bytes int
	parsing         int // see checkParsing
}

func (k *constraintCompiler) role(in *scheduler.OfferConstraints_RoleConstraints) (allocator.RoleConstraints, error) {
	var out allocator.RoleConstraints
	if len(in.GetGroups()) == 0 {
		return out, errors.New("there is no group")
	}
	for _, g := range in.GetGroups() {
		if len(g.GetAttributeConstraints()) == 0 {
			return out, errors.New("a group is empty")
		}
		var group allocator.ConstraintGroup
		for _, c := range g.GetAttributeConstraints() {
			one, err := k.constraint(c)
			if err != nil {
				return out, err
			}
			group.Constraints = append(group.Constraints, one)
		}
		out.Groups = append(out.Groups, group)
	}
	return out, nil
}

func (k *constraintCompiler) constraint(in *scheduler.AttributeConstraint) (allocator.Constraint, error) {
	selector := allocator.SelectAttribute
	switch s := in.GetSelector().GetSelector().(type) {
	case *scheduler.AttributeConstraint_Selector_AttributeName:
		if s.AttributeName == "" {
			return allocator.Constraint{}, errors.New("an attribute name is empty")
		}
	case *scheduler.AttributeConstraint_Selector_PseudoattributeType_:
		switch s.PseudoattributeType {
		case scheduler.AttributeConstraint_Selector_HOSTNAME:
			selector = allocator.SelectHostname
		case scheduler.AttributeConstraint_Selector_REGION:
			selector = allocator.SelectRegion
		case scheduler.AttributeConstraint_Selector_ZONE:
			selector = allocator.SelectZone
		default:
			return allocator.Constraint{}, errors.New("unknown pseudo attribute")
		}
	default:
		return allocator.Constraint{}, errors.New("a constraint has no selector")
	}
	predicate, text, err := predicateOf(in.GetPredicate())
	const overhead = 16 // for each constraint, however short
	if k.bytes += overhead + len(in.GetSelector().GetAttributeName()) + len(text); k.bytes > maxConstraints {
		return allocator.Constraint{}, fmt.Errorf("constraints exceed %d bytes", maxConstraints)
	}
	if err == nil && (predicate == allocator.TextMatches || predicate == allocator.TextNotMatches) {
		err = k.checkRegex(text)
	}
	if err != nil {
		return allocator.Constraint{}, err
	}
	return allocator.NewConstraint(selector, in.GetSelector().GetAttributeName(), predicate, text)
}

func predicateOf(in *scheduler.AttributeConstraint_Predicate) (allocator.Predicate, string, error) {
	switch p := in.GetPredicate().(type) {
	case *scheduler.AttributeConstraint_Predicate_Exists_:
		return allocator.Exists, "", nil
	case *scheduler.AttributeConstraint_Predicate_NotExists_:
		return allocator.NotExists, "", nil
	case *scheduler.AttributeConstraint_Predicate_TextEquals_:
		return allocator.TextEquals, p.TextEquals.GetValue(), nil
	case *scheduler.AttributeConstraint_Predicate_TextNotEquals_:
		return allocator.TextNotEquals, p.TextNotEquals.GetValue(), nil
	case *scheduler.AttributeConstraint_Predicate_TextMatches_:
		return allocator.TextMatches, p.TextMatches.GetRegex(), nil
	case *scheduler.AttributeConstraint_Predicate_TextNotMatches_:
		return allocator.TextNotMatches, p.TextNotMatches.GetRegex(), nil
	default:
		return 0, "", errors.New("a constraint has no predicate")
	}
}

// checkRegex returns an error if a regular expression costs too much to compile. The messages are Mesos's.
func (k *constraintCompiler) checkRegex(text string) error {
	if len(text) > maxRegex {
		return mesosErrorf("Regex '%s...' is too complex: length of %d is larger than maximum of %d allowed",
			strings.ToValidUTF8(text[:maxRegex], ""), len(text), maxRegex)
	}
	if err := k.checkParsing(text); err != nil {
		return err
	}
	parsed, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return mesosErrorf("Failed to construct regex from pattern '%s': %w", text, err)
	}
	size := programSize(parsed)
	if size > maxProgram {
		return mesosErrorf("Regex '%s' is too complex: program size of %d is larger than maximum of %d allowed", text, size, maxProgram)
	}
	if k.programs += max(size, minProgram); k.programs > maxPrograms {
		return mesosErrorf("Regexes are too complex together: their program size is larger than maximum of %d allowed", maxPrograms)
	}
	return nil
}

// regexSize returns how much a valid expression counts toward its principal's memory. A compiled character class keeps all the memory that
// the parser needed for it, even if few ranges are left. This also limits how long the allocator takes to parse a principal's expressions.
func regexSize(text string) int {
	const perCharacter = 128
	return max(regexOverhead, perCharacter*regexcost.Of(text))
}

// checkParsing returns an error if parsing an expression could take long, however small its program is.
func (k *constraintCompiler) checkParsing(text string) error {
	if regexcost.FoldsWideRange(text) {
		return mesosErrorf("Regex '%s' is too complex: with (?i) and a range, it can have only ASCII characters", text)
	}
	if k.parsing += regexcost.Of(text); k.parsing > regexcost.Budget {
		return mesosErrorf("Regexes are too complex together: use fewer or shorter ones with fewer groups and alternatives, and avoid (?i) and Unicode classes")
	}
	return nil
}

// programSize estimates the number of instructions in a compiled expression. It must multiply by repetitions,
// because they are what makes a short expression expensive.
func programSize(re *syntax.Regexp) int {
	size := 1
	switch re.Op {
	case syntax.OpLiteral:
		size = len(re.Rune)
	case syntax.OpCharClass:
		size = max(1, len(re.Rune)/2) // its ranges; one without any is still an instruction
	}
	for _, sub := range re.Sub {
		size += programSize(sub)
	}
	if re.Op == syntax.OpRepeat {
		size *= max(re.Min, re.Max, 1)
	}
	return size
}
