package opa

import (
	"maps"
	"slices"
	"strings"

	"github.com/open-policy-agent/opa/v1/ast"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// needs describes what the rules for one action depend on, such as parts of the input or the time.
type needs struct {
	// input lists the dotted paths that the rules read, such as object.user. The empty path is the whole input.
	input []string
	// clock is set if the rules read the time. If they call any other nondeterministic function, outside holds its name.
	clock   bool
	outside string
	// conflicts is set if a rule might produce two values for one object. Rego reports that as an error, but the
	// predicate that we derive from partial evaluation would miss the error.
	conflicts bool
}

func (p *policy) needsOf(action authorizer.Action) (n needs) {
	// Skip nothing if Rego's `with` might change the action, or if the rules of other actions apply too.
	skip := func(r *ast.Rule) bool {
		return p.inexact == nil && action != authorizer.ExportVolume && action != authorizer.ChangeCluster && excludes(r, action)
	}
	all := reachable(p.compiler, entryRules(p.compiler, p.entry), skip)
	if n.input = inputPaths(all); action == authorizer.GetEndpointWithPath && overlaps(n.input, "access") {
		n.input = append(n.input, "object.method")
	}
	if p.byMembership(kindOf(action)) {
		n.input = append(n.input, "object.membership")
	}
	for _, r := range all {
		n.conflicts = n.conflicts || hasValue(r) && overlaps(inputPaths(reachable(p.compiler, []*ast.Rule{r}, skip)), "object")
		ast.WalkExprs(r, func(e *ast.Expr) bool {
			if !e.IsCall() {
				return false
			}
			if b := ast.BuiltinMap[e.Operator().String()]; b == ast.NowNanos {
				n.clock = true
			} else if b != nil && b.Nondeterministic {
				n.outside = b.Name
			}
			for _, f := range p.compiler.GetRulesExact(e.Operator()) {
				n.conflicts = n.conflicts || hasValue(f) && !ast.NewArray(e.Operands()[:len(f.Head.Args)]...).IsGround()
			}
			return false
		})
	}
	return n
}

// hasValue reports whether r is a single-value rule whose value may be something other than true.
func hasValue(r *ast.Rule) bool {
	return !r.Default && r.Head.Value != nil && (r.Else != nil || !r.Head.Value.Equal(ast.BooleanTerm(true)))
}

func entryRules(c *ast.Compiler, entry string) (all []*ast.Rule) {
	for _, name := range []string{"allow", "deny", "reason"} {
		ref := ast.MustParseRef("data." + entry + "." + name) // can't panic: compiling the verdict module parsed this name
		all = append(all, c.GetRulesDynamicWithOpts(ref, ast.RulesOptions{IncludeHiddenModules: true})...)
	}
	return all
}

// reachable returns the given compiled rules, and all rules that they refer to.
func reachable(c *ast.Compiler, from []*ast.Rule, skip func(*ast.Rule) bool) (all []*ast.Rule) {
	seen := map[*ast.Rule]bool{}
	for ; len(from) > 0; from = from[1:] {
		r := from[0]
		if seen[r] || skip(r) {
			continue
		}
		seen[r], all = true, append(all, r)
		ast.WalkRefs(r, func(ref ast.Ref) bool {
			if ref.HasPrefix(ast.DefaultRootRef) {
				from = append(from, c.GetRulesDynamicWithOpts(ref, ast.RulesOptions{IncludeHiddenModules: true})...)
			}
			return false
		})
	}
	return all
}

// inputPaths returns the parts of the input that compiled rules read.
func inputPaths(rules []*ast.Rule) []string {
	paths := map[string]bool{}
	for _, r := range rules {
		keys := keysGot(r)
		ast.WalkTerms(r, func(t *ast.Term) bool {
			if ref, ok := t.Value.(ast.Ref); ok && ref.HasPrefix(ast.InputRootRef) {
				paths[fieldName(slices.Concat(ref[1:], keys[t]))] = true
			}
			return false
		})
	}
	return slices.Sorted(maps.Keys(paths))
}

// keysGot finds the terms that a rule uses only as the first argument of object.get, and maps each term to the key
// that's looked up. The compiler turns such a call into `x = TERM; object.get(x, KEY, …)`.
func keysGot(r *ast.Rule) map[*ast.Term]ast.Ref {
	uses, values, keys := map[string]int{}, map[string]*ast.Term{}, map[*ast.Term]ast.Ref{}
	ast.WalkVars(r, func(v ast.Var) bool { uses[v.String()]++; return false })
	ast.WalkExprs(r, func(e *ast.Expr) bool {
		switch {
		case e.IsEquality():
			values[e.Operand(0).String()] = e.Operand(1)
		case e.IsCall() && e.Operator().String() == ast.ObjectGet.Name && uses[e.Operand(0).String()] == 2:
			term, path := values[e.Operand(0).String()], ast.Ref{e.Operand(1)}
			if list, ok := e.Operand(1).Value.(*ast.Array); ok {
				path = nil
				list.Foreach(func(t *ast.Term) { path = append(path, t) })
			}
			keys[term] = path
		}
		return false
	})
	return keys
}

// within reports whether a dotted path equals outer, or is below it.
func within(path, outer string) bool {
	rest, ok := strings.CutPrefix(path, outer)
	return ok && (outer == "" || rest == "" || rest[0] == '.')
}

// overlaps reports whether any of the paths equals the other path, contains it, or lies within it.
func overlaps(paths []string, other string) bool {
	return slices.ContainsFunc(paths, func(path string) bool { return within(path, other) || within(other, path) })
}
