package opa

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/open-policy-agent/opa/v1/ast"
	"github.com/open-policy-agent/opa/v1/storage"

	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/policyschema"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// linter checks compiled policies against the schemas. With a wrong name, type or value, an `allow` never allows anything or, worse,
// a `deny` never denies anything. OPA's own type checker knows neither enums nor actions, accepts != between any types, and doesn't
// follow arguments into functions. The linter reports only what it can tell for sure; everything else is an unknown value.
type linter struct {
	compiler *ast.Compiler
	input    *policyschema.Schema
	// shipped is set if the policies are based on the shipped ones. Others can lay out their data as they like.
	shipped bool
	data    *policyschema.Schema
	// read has the keys that rules may look up in the data, and present those that it has. A key in both is a site's own.
	read, present map[string]bool
	outcomes      map[string]outcome
}

// outcome is what the linter knows about one definition of a rule.
type outcome struct {
	value    value
	findings []authorizer.Finding
}

// lint sets the policy's findings. Whatever goes wrong here, policies that compile still load.
func (p *policy) lint(ctx context.Context, c *ast.Compiler) {
	incomplete := func(why any) {
		p.findings = append(p.findings, warning("not_checked", nil, "the policies couldn't be checked against the schemas: %v", why))
	}
	defer func() {
		if r := recover(); r != nil {
			incomplete(r)
		}
	}()
	root, err := storage.ReadOne(ctx, p.store, storage.Path{})
	if err != nil {
		incomplete(err)
		return
	}
	l := &linter{
		compiler: c, input: policyschema.Input(), data: policyschema.Data(), shipped: len(rules(c.Modules, p.entry, "listed_admin")) > 0,
		read: map[string]bool{}, present: map[string]bool{}, outcomes: map[string]outcome{},
	}
	textsOf(root, l.present)
	for _, m := range c.Modules {
		l.present[fieldName(m.Package.Path[1:2])] = true
	}
	for name, m := range c.Modules {
		if name == verdictFile {
			continue
		}
		for _, r := range branches(m.Rules) {
			p.findings = append(p.findings, l.rule(r, nil).findings...)
		}
	}
	d := &dataChecker{linter: l, roots: p.paths}
	d.check(p.data, l.data, nil) // `mezzo team apply` checks the shared teams
	p.findings = sorted(append(p.findings, d.findings...))
}

// maxWarnings limits how many warnings loading a policy causes. Check reports all of them.
const maxWarnings = 20

// warnings returns the first findings as text.
func (p *policy) warnings() (out []string) {
	for _, f := range p.findings[:min(len(p.findings), maxWarnings)] {
		at := strings.TrimSuffix(fmt.Sprintf("%s:%d", f.Location.File, f.Location.Line), ":0")
		out = append(out, strings.TrimPrefix(at+": "+f.Message, ": "))
	}
	return out
}

func warning(code string, at *ast.Location, format string, args ...any) authorizer.Finding {
	return authorizer.Finding{Severity: authorizer.SeverityWarning, Code: code, Location: location(at), Message: fmt.Sprintf(format, args...)}
}

// branches returns the rules, and each `else` as a rule of its own.
func branches(rules []*ast.Rule) (all []*ast.Rule) {
	for _, r := range rules {
		for ; r != nil; r = r.Else {
			all = append(all, r)
		}
	}
	return all
}

// rule checks a definition. args are those of a call, or nil.
func (l *linter) rule(r *ast.Rule, args []value) outcome {
	key := fmt.Sprintf("%p %v", r, args)
	if known, ok := l.outcomes[key]; ok {
		return known
	}
	var out outcome
	s := &scope{linter: l, vars: map[ast.Var]value{}, findings: &out.findings, at: r.Location}
	for i, arg := range r.Head.Args {
		if name, ok := arg.Value.(ast.Var); ok && i < len(args) {
			s.vars[name] = args[i]
		}
	}
	ast.WalkExprs(r.Body, func(e *ast.Expr) bool {
		name := e.Operator().String()
		s.testsTypes = s.testsTypes || strings.HasPrefix(name, "is_") || name == ast.TypeNameBuiltin.Name
		return false
	})
	s.body(r.Body)
	switch {
	case !r.Head.Ref().IsGround():
	case r.Head.Value != nil:
		out.value = s.resolve(r.Head.Value)
	case r.Head.Key != nil:
		out.value = collection(setType, s.resolve(r.Head.Key))
	}
	l.outcomes[key] = out
	return out
}

// scope is the state of the linter in a body.
type scope struct {
	*linter
	vars map[ast.Var]value
	// object is the schema of input.object if the conditions so far allow only some actions.
	object *policyschema.Schema
	// testsTypes is set if the rule has a condition such as is_string, so it expects values of several types.
	testsTypes bool
	at         *ast.Location // of the current expression
	findings   *[]authorizer.Finding
}

// report adds a finding about a term, or about the current expression if t is nil.
func (s *scope) report(code string, t *ast.Term, format string, args ...any) {
	at := s.at
	if t != nil && t.Location != nil && t.Location.File != "" {
		at = t.Location
	}
	if code != wrongType || !s.testsTypes {
		*s.findings = append(*s.findings, warning(code, at, format, args...))
	}
}

// inner returns the scope of a nested body.
func (s *scope) inner() *scope {
	inner := *s
	inner.vars = maps.Clone(s.vars)
	return &inner
}

// body checks expressions. The compiler has put them in the order of evaluation, and has moved nested calls out of them.
func (s *scope) body(b ast.Body) {
	for _, e := range b {
		if len(e.With) > 0 {
			continue // it has another input or other data
		}
		if at := place(e); at != nil {
			s.at = at
		}
		switch x := e.Terms.(type) {
		case *ast.Term:
			s.resolve(x)
		case []*ast.Term:
			s.call(e)
		case *ast.Every:
			inner, domain := s.inner(), s.resolve(x.Domain)
			inner.bind(x.Key, domain.keys())
			inner.bind(x.Value, s.elements(domain))
			inner.body(x.Body)
		default:
			ast.WalkBodies(e, func(b ast.Body) bool { s.inner().body(b); return true })
		}
	}
}

// bind gives a value to a variable that has none, and reports whether t is such a variable.
func (s *scope) bind(t *ast.Term, v value) bool {
	if t == nil {
		return false
	}
	name, ok := t.Value.(ast.Var)
	if _, bound := s.vars[name]; !ok || bound {
		return false
	}
	s.vars[name] = v
	return true
}

func (s *scope) call(e *ast.Expr) {
	terms := e.Operands()
	args := make([]value, len(terms))
	for i, t := range terms {
		args[i] = s.resolve(t)
	}
	name, arity := e.Operator().String(), s.compiler.GetArity(e.Operator())
	if arity < 0 || arity > len(args) {
		return
	}
	if e.IsEquality() && (s.bind(terms[0], args[1]) || s.bind(terms[1], args[0])) {
		return
	}
	var result value
	if b, ok := ast.BuiltinMap[name]; ok {
		result = s.builtin(b, args[:arity])
	} else {
		result = s.function(s.compiler.GetRulesExact(e.Operator()), args[:arity])
	}
	switch {
	case len(args) > arity:
		if !s.bind(terms[arity], result) {
			s.compare(result, args[arity], true)
		}
	case e.Negated:
	case e.IsEquality():
		s.narrow(args[0], args[1])
		s.narrow(args[1], args[0])
	case name == ast.Member.Name:
		s.narrow(args[0], args[1].elements())
	}
}

// function returns the result of a call, or the value of a rule. A function can have a definition for each type of argument, so
// its findings count only if every definition has some.
func (s *scope) function(rules []*ast.Rule, args []value) value {
	var values []value
	var findings []authorizer.Finding
	fits := len(args) == 0
	for _, r := range branches(rules) {
		out := s.rule(r, args)
		values, findings = append(values, out.value), append(findings, out.findings...)
		fits = fits || len(out.findings) == 0 && !r.Default
	}
	for _, f := range findings {
		if len(args) > 0 && (f.Code == unknownValue || !fits && (f.Code != wrongType || !s.testsTypes)) {
			*s.findings = append(*s.findings, f)
		}
	}
	return merge(values...)
}

// narrow notes which kinds of object remain after a condition that the field equals one of some constants.
func (s *scope) narrow(field, among value) {
	if among.schema != nil || field.schema != s.input.Properties["action"] && field.schema != s.input.Properties["kind"] {
		return
	}
	var kinds []authorizer.Kind
	for _, c := range among.constants {
		name, _ := c.Value.(ast.String)
		kind := authorizer.Kind(name)
		if action, ok := authorizer.ActionByName(string(name)); ok {
			kind = action.Object
		}
		if _, ok := authorizer.KindByName(kind); !ok {
			return
		}
		kinds = append(kinds, kind)
	}
	if slices.Sort(kinds); len(kinds) > 0 {
		s.object = policyschema.ObjectOf(slices.Compact(kinds)...)
	}
}
