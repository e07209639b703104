package opa

import (
	"fmt"
	"slices"

	"github.com/open-policy-agent/opa/v1/ast"
)

// newCompiler returns a compiler that also accepts the policies that were stored with earlier releases, whose OPA was less strict.
func newCompiler() *ast.Compiler {
	c := ast.NewCompiler()
	after := func(id ast.StageID, name string, run func(map[string]*ast.Module)) {
		stage := func(c *ast.Compiler) *ast.Error { run(c.Modules); return nil }
		c.WithStageAfterID(id, ast.CompilerStageDefinition{Name: name, MetricName: name, Stage: stage})
	}
	after(ast.StageResolveRefs, "DropUncallable", dropUncallable)
	after(ast.StageRewriteRuleHeadRefs, "MergeSets", mergeSets)
	// OPA's type check refuses a call that can't succeed for its arguments. It has no option for that, but it skips negated calls.
	after(ast.StageCheckRecursion, "HideCalls", negateCalls)
	after(ast.StageCheckTypes, "RestoreCalls", negateCalls)
	after(ast.StageCheckTypes, "FailBareCalls", func(modules map[string]*ast.Module) {
		for _, call := range bareCalls(modules) {
			call.Terms = ast.BooleanTerm(false)
		}
	})
	return c
}

// bareCalls returns the conditions that only call a rule without arguments, as in `allow if open()`. OPA accepts them if it doesn't
// know the rule's type. They never held in release 0.3.0, and an upgrade must not give anybody a right.
func bareCalls(modules map[string]*ast.Module) (calls []*ast.Expr) {
	for _, m := range modules {
		ast.WalkExprs(m, func(e *ast.Expr) bool {
			if e.IsCall() && len(e.Operands()) == 0 && ast.BuiltinMap[e.Operator().String()] == nil {
				calls = append(calls, e)
			}
			return false
		})
	}
	return calls
}

// dropUncallable removes the functions with names such as f[x], which no call can refer to.
func dropUncallable(modules map[string]*ast.Module) {
	composite := func(t *ast.Term) bool { return !ast.IsScalar(t.Value) }
	for _, m := range modules {
		m.Rules = slices.DeleteFunc(m.Rules, func(r *ast.Rule) bool {
			return len(r.Head.Args) > 0 && slices.ContainsFunc(r.Head.Ref()[1:], composite)
		})
	}
}

// negateCalls negates each call of the policies' own functions. Doing it again undoes it.
func negateCalls(modules map[string]*ast.Module) {
	for _, m := range modules {
		ast.WalkExprs(m, func(e *ast.Expr) bool {
			if e.IsCall() && e.Operator().HasPrefix(ast.DefaultRootRef) {
				e.Negated = !e.Negated
			}
			return false
		})
	}
}

// mergeSets lets a rule such as `roles.ops contains "admin"` add to the set of `roles[team] := {"viewer"}`, where OPA sees a conflict.
func mergeSets(modules map[string]*ast.Module) {
	sets := map[string]ast.Ref{}
	var wholes []*ast.Rule
	for _, m := range modules {
		for _, r := range m.Rules {
			if kind, ground := r.Head.RuleKind(), r.Head.Ref().IsGround(); kind == ast.MultiValue && ground {
				sets[r.Ref().String()] = r.Ref()
			} else if kind == ast.SingleValue && !ground {
				wholes = append(wholes, r)
			}
		}
	}
	covers := func(key, name *ast.Term) bool { return !key.IsGround() || key.Equal(name) }
	for _, r := range wholes {
		for _, path := range sets {
			if slices.EqualFunc(r.Ref(), path, covers) {
				r.Module.Rules = append(r.Module.Rules, splitOff(r, path[len(r.Module.Package.Path)+1:]))
			}
		}
	}
}

// splitOff returns a `contains` rule for the elements of the set that a rule has at the given keys. The rule no longer defines that set.
func splitOff(whole *ast.Rule, keys ast.Ref) *ast.Rule {
	value := ast.VarTerm(fmt.Sprint("mezzo_value", len(whole.Body)))
	whole.Body.Append(ast.Equality.Expr(value, whole.Head.Value).SetLocation(whole.Location))
	whole.Head.Value = value
	// This is empty for other keys and for values that aren't sets. Unlike a comparison, it passes the type check for all of them.
	elements := fmt.Sprintf("object.get({[%v, is_set(%v)]: %[2]v}, [[%v, true]], set())",
		ast.NewArray(whole.Head.Ref()[1:]...), value, ast.NewArray(keys...))

	part := whole.Copy()
	part.Head = ast.RefHead(whole.Head.Ref()[:1].Concat(keys))
	part.Head.Key, part.Head.Location = ast.VarTerm("mezzo_element"), whole.Head.Location
	part.Body.Append(ast.MustParseExpr("some mezzo_element in " + elements).SetLocation(whole.Location))
	whole.Body.Append(ast.MustParseExpr("count(" + elements + ") == 0").SetLocation(whole.Location))
	return part
}
