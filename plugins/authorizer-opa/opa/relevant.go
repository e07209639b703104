package opa

import (
	"context"
	"slices"

	"github.com/open-policy-agent/opa/v1/ast"
	"github.com/open-policy-agent/opa/v1/rego"
)

// actionFields are the fields of the input that say what kind of request it is.
var actionFields = []string{`"action"`, `"kind"`, `"access"`}

// forThisAction filters a trace's rule evaluations, including nested ones. It drops those whose rules are meant for other actions.
func (t *trace) forThisAction(ctx context.Context, all []*attempt, excluded map[*ast.Rule]bool) []*attempt {
	return slices.DeleteFunc(all, func(a *attempt) bool {
		if _, known := excluded[a.rule]; !known {
			excluded[a.rule] = slices.ContainsFunc(a.rule.Body, func(e *ast.Expr) bool { return t.excludes(ctx, a.rule.Module, source(e)) })
		}
		a.tried = t.forThisAction(ctx, a.tried, excluded)
		return len(a.found) == 0 && excluded[a.rule]
	})
}

// excludes reports whether a condition is false and depends on no input other than the action.
func (t *trace) excludes(ctx context.Context, m *ast.Module, condition string) bool {
	body, err := ast.ParseBodyWithOpts(condition, ast.ParserOptions{RegoVersion: ast.RegoV1})
	if err != nil || m == nil {
		return false
	}
	c := t.policy.compiler
	compiled, err := c.QueryCompiler().WithContext(ast.NewQueryContext().WithPackage(m.Package)).Compile(body.Copy())
	if err != nil { // the condition depends on the rule's variables
		return false
	}
	if action, more := readsOfInput(c, compiled, map[*ast.Rule]bool{}); !action || more {
		return false
	}
	body.Append(ast.NewExpr(ast.BooleanTerm(true))) // OPA returns a result for a one-expression query even if it's false
	results, err := rego.New(rego.Compiler(c), rego.Store(t.policy.store), rego.ParsedPackage(m.Package), rego.ParsedInput(t.input),
		rego.ParsedQuery(body)).Eval(ctx)
	return err == nil && len(results) == 0
}

// readsOfInput reports whether a node reads the action, and whether it reads any other input. It follows the rules that the node uses.
func readsOfInput(c *ast.Compiler, node any, seen map[*ast.Rule]bool) (action, more bool) {
	ast.WalkRefs(node, func(ref ast.Ref) bool {
		switch {
		case ref.HasPrefix(ast.InputRootRef) && len(ref) > 1 && slices.Contains(actionFields, ref[1].String()):
			action = true
		case ref.HasPrefix(ast.InputRootRef):
			more = true
		case ref.HasPrefix(ast.DefaultRootRef):
			for _, r := range c.GetRules(ref.ConstantPrefix()) {
				if !seen[r] {
					seen[r] = true
					a, m := readsOfInput(c, r, seen)
					action, more = action || a, more || m
				}
			}
		}
		return more
	})
	return action, more
}
