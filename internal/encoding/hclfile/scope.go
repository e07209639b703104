package hclfile

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

// Options configures how variables work in one kind of file.
type Options struct {
	Functions map[string]function.Function
	// Flag is the command-line flag that sets a variable. It's used in messages.
	Flag string
	// Strings means that a variable without a declared type is a string, even if its default is a number or a bool.
	Strings bool
	// Check can reject the value of a variable or local before anything uses it. It can be nil.
	Check func(cty.Value) error
}

// Scope has the values of variables and locals.
type Scope struct {
	// Context evaluates expressions that use the variables and locals.
	Context *hcl.EvalContext
	// Warnings has a message for each name that a variable file sets but no variable block declares.
	Warnings []string

	options   Options
	variables map[string]*variable
	locals    hcl.Attributes
	values    map[string]cty.Value // the locals that are already evaluated
	diags     hcl.Diagnostics
}

// Blocks returns the types of blocks that Evaluate reads.
func Blocks() []hcl.BlockHeaderSchema {
	return []hcl.BlockHeaderSchema{{Type: "variable", LabelNames: []string{"name"}}, {Type: "locals"}}
}

// Evaluate reads a body's variable and locals blocks, and returns the rest of the body. Don't use the scope if there are errors.
func Evaluate(body hcl.Body, in Inputs, o Options) (*Scope, hcl.Body, hcl.Diagnostics) {
	if o.Check == nil {
		o.Check = func(cty.Value) error { return nil }
	}
	content, rest, diags := body.PartialContent(&hcl.BodySchema{Blocks: Blocks()})
	s := &Scope{options: o, variables: map[string]*variable{}, locals: hcl.Attributes{}, values: map[string]cty.Value{}, diags: diags}
	for _, block := range content.Blocks {
		if block.Type == "variable" {
			s.declare(block)
		} else {
			s.addLocals(block)
		}
	}
	if s.assign(in); s.diags.HasErrors() {
		return s, rest, s.diags
	}
	variables := map[string]cty.Value{}
	for _, name := range slices.Sorted(maps.Keys(s.variables)) {
		variables[name] = s.bind(name)
	}
	s.Context = &hcl.EvalContext{Functions: o.Functions, Variables: map[string]cty.Value{"var": cty.ObjectVal(variables)}}
	for _, name := range slices.Sorted(maps.Keys(s.locals)) {
		s.local(name, nil)
	}
	s.Context.Variables["local"] = cty.ObjectVal(s.values)
	return s, rest, s.diags
}

// addLocals reads a locals block. A local overrides a local of the same name from an earlier file.
func (s *Scope) addLocals(block *hcl.Block) {
	attributes, diags := block.Body.JustAttributes()
	s.diags = append(s.diags, diags...)
	for name, a := range attributes {
		if first := s.locals[name]; first != nil && first.Range.Filename == a.Range.Filename {
			s.fail(&a.NameRange, "Duplicate local", "%s is already defined at %s.", name, position(first.Range))
		}
		s.locals[name] = a
	}
}

// local evaluates the named local, after evaluating its dependencies. The waiting argument lists the locals in
// progress, to detect cycles. Evaluation stops at the first error, because later errors would only follow from it.
func (s *Scope) local(name string, waiting []string) {
	a := s.locals[name]
	if _, done := s.values[name]; done || s.diags.HasErrors() {
		return
	}
	if i := slices.Index(waiting, name); i >= 0 {
		s.fail(&a.NameRange, "Cycle in locals", "local.%s uses local.%s.", strings.Join(waiting[i:], " uses local."), name)
		return
	}
	used := map[string]cty.Value{}
	for _, other := range references(a.Expr, "local", s.locals) {
		if s.locals[other] == nil {
			s.fail(a.Expr.Range().Ptr(), "Unknown local", "%s", unknown("local", other, s.locals))
			return
		}
		if s.local(other, append(waiting, name)); s.diags.HasErrors() {
			return
		}
		used[other] = s.values[other]
	}
	context := s.Context.NewChild()
	context.Variables = map[string]cty.Value{"local": cty.ObjectVal(used)}
	value, diags := a.Expr.Value(context)
	s.diags, s.values[name] = append(s.diags, diags...), value
	if diags.HasErrors() {
		return
	}
	if err := s.options.Check(value); err != nil {
		s.fail(&a.NameRange, "Invalid value for local."+name, "%v.", err)
	}
}

// references returns each NAME that expr uses as root.NAME (var.NAME, for example). A bare root counts as using every name in the map.
func references[V any](expr hcl.Expression, root string, all map[string]V) (names []string) {
	for _, t := range expr.Variables() {
		switch name := member(t); {
		case t.RootName() != root:
		case name == "":
			return slices.Sorted(maps.Keys(all))
		default:
			names = append(names, name)
		}
	}
	return names
}

// member returns the NAME in var.NAME or var["NAME"], or "".
func member(t hcl.Traversal) string {
	if len(t) < 2 {
		return ""
	}
	switch step := t[1].(type) {
	case hcl.TraverseAttr:
		return step.Name
	case hcl.TraverseIndex:
		if step.Key.Type() == cty.String && !step.Key.IsNull() {
			return step.Key.AsString()
		}
	}
	return ""
}

func (s *Scope) fail(at *hcl.Range, summary, format string, args ...any) {
	s.diags = append(s.diags, &hcl.Diagnostic{Severity: hcl.DiagError, Summary: summary, Detail: fmt.Sprintf(format, args...), Subject: at})
}
