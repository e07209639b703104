package jobfile

import (
	"errors"
	"regexp"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

const (
	// maxSteps is a template's work limit. It's enough to print a few lines for each of 2,000 endpoints. A step takes about a microsecond.
	maxSteps = 500_000
	// bytesPerStep is how many bytes of text cost one step, and stepsPerNumber is the cost of printing a number.
	bytesPerStep   = 16
	stepsPerNumber = 8
	// maxNumberBits limits a number's binary exponent, and thus its printed length.
	maxNumberBits = 64
	// maxValueDepth limits the nesting of lists, because comparing nested lists takes quadratic time.
	maxValueDepth = 6
)

// meter limits the time and memory that a template uses. Templates have loops, so the limits for job files aren't
// enough. Each expression costs steps in proportion to the size of its result, which roughly tracks HCL's work. When
// the steps run out, the meter panics, because HCL can't be canceled and keeps evaluating after an error.
type meter struct{ left int }

func (m *meter) spend(steps int) {
	if m.left -= steps; m.left < 0 {
		panic("it takes too many steps; use fewer nested loops, or fewer endpoints")
	}
}

// rule returns an error if a value would be too expensive to use as an operand.
type rule func(cty.Value) error

// attach wraps a node's operands so that evaluating them is metered. It rejects unknown kinds of nodes.
func (m *meter) attach(n hclsyntax.Node) error {
	switch e := n.(type) {
	case *hclsyntax.LiteralValueExpr, hclsyntax.ChildScope:
	case *hclsyntax.ScopeTraversalExpr:
		return checkKeys(e.Traversal)
	case *hclsyntax.RelativeTraversalExpr:
		m.wrap(nil, &e.Source)
		return checkKeys(e.Traversal)
	case *hclsyntax.TemplateExpr:
		m.wrapAll(e.Parts)
	case *hclsyntax.TupleConsExpr:
		m.wrapAll(e.Exprs)
	case *hclsyntax.FunctionCallExpr:
		m.wrapAll(e.Args)
	case *hclsyntax.TemplateWrapExpr:
		m.wrap(nil, &e.Wrapped)
	case *hclsyntax.TemplateJoinExpr:
		m.wrap(nil, &e.Tuple)
	case *hclsyntax.ParenthesesExpr:
		m.wrap(nil, &e.Expression)
	case *hclsyntax.IndexExpr:
		m.wrap(nil, &e.Collection)
		m.wrap(safeAsNumber, &e.Key)
	case *hclsyntax.UnaryOpExpr:
		m.wrap(safeAsNumber, &e.Val)
	case *hclsyntax.BinaryOpExpr:
		m.wrap(safeAsNumber, &e.LHS, &e.RHS)
	case *hclsyntax.ConditionalExpr:
		m.wrap(primitive, &e.Condition, &e.TrueResult, &e.FalseResult)
	case *hclsyntax.ForExpr:
		if e.KeyExpr != nil {
			return errors.New("a template can't make maps")
		}
		m.wrap(nil, &e.CollExpr, &e.ValExpr, &e.CondExpr)
	default:
		return errors.New("a template can't have maps or [*]; use a for expression in [ ]")
	}
	return nil
}

func (m *meter) wrap(check rule, operands ...*hclsyntax.Expression) {
	for _, e := range operands {
		if *e != nil {
			*e = metered{*e, m, check}
		}
	}
}

func (m *meter) wrapAll(operands []hclsyntax.Expression) {
	for n := range operands {
		m.wrap(nil, &operands[n])
	}
}

type metered struct {
	hclsyntax.Expression

	meter *meter
	check rule
}

// Value implements hcl.Expression.
func (e metered) Value(ctx *hcl.EvalContext) (cty.Value, hcl.Diagnostics) {
	v, problems := e.Expression.Value(ctx)
	for _, d := range problems {
		e.meter.spend(1 + len(d.Detail)/bytesPerStep)
	}
	if problems.HasErrors() { // report only the first problem, and discard the value
		return cty.DynamicVal, problems[:1]
	}
	err := e.meter.charge(v, 0)
	if err == nil && e.check != nil {
		err = e.check(v)
	}
	if err != nil {
		return cty.DynamicVal, hcl.Diagnostics{{Severity: hcl.DiagError, Summary: "Unsupported value", Detail: err.Error(), Subject: e.Range().Ptr()}}
	}
	return v, nil
}

// charge spends steps in proportion to a value's size, including its elements.
func (m *meter) charge(v cty.Value, depth int) error {
	switch m.spend(1); {
	case depth > maxValueDepth:
		return errors.New("the lists are nested too deeply")
	case v.IsNull() || !v.IsKnown():
	case v.Type() == cty.String:
		m.spend(len(v.AsString()) / bytesPerStep)
	case v.Type() == cty.Number:
		number := v.AsBigFloat()
		if e := number.MantExp(nil); max(e, -e) > maxNumberBits || number.IsInf() {
			return errors.New("the number has too many digits")
		}
		m.spend(stepsPerNumber * max(1, int(number.Prec()/64))) //nolint:gosec // at most 512 bits
	case v.CanIterateElements():
		for items := v.ElementIterator(); items.Next(); {
			_, item := items.Element()
			if err := m.charge(item, depth+1); err != nil {
				return err
			}
		}
	}
	return nil
}

// hugeNumber matches numbers that are slow to parse or that expand to too many digits, such as "1e999999999".
var hugeNumber = regexp.MustCompile(`^[-+]?([0-9.]{40}|[0-9.]+[eEpP][-+]?[0-9]{3})`)

func safeAsNumber(v cty.Value) error {
	if v.Type() == cty.String && v.IsKnown() && !v.IsNull() && hugeNumber.MatchString(v.AsString()) {
		return errors.New("the number has too many digits")
	}
	return nil
}

func checkKeys(path hcl.Traversal) error {
	for _, step := range path {
		if index, ok := step.(hcl.TraverseIndex); ok {
			if err := safeAsNumber(index.Key); err != nil {
				return err
			}
		}
	}
	return nil
}

// primitive is the rule for conditionals. It rejects lists, because unifying the types of the two branches takes quadratic time.
func primitive(v cty.Value) error {
	if v.CanIterateElements() {
		return errors.New("a condition can only choose between texts, numbers, true and false")
	}
	return nil
}
