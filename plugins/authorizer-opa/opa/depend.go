package opa

import (
	"maps"
	"slices"

	"github.com/open-policy-agent/opa/v1/ast"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// launchFields returns the task fields that the rules for run_task can read, or nil if they can read any field. The policies
// must not use `with`. Partial evaluation isn't used here, because it drops rules that can only cause a conflict error.
func launchFields(c *ast.Compiler, entry string) []string {
	fields := map[string]bool{"role": true} // always list one field, because an empty DependsOn turns off the host's caching
	for _, r := range reachable(c, entryRules(c, entry), func(r *ast.Rule) bool { return excludes(r, authorizer.RunTask) }) {
		ast.WalkRefs(r, func(ref ast.Ref) bool {
			if ref.HasPrefix(objectRef) {
				fields[fieldName(ref[len(objectRef):])] = true
			} else if ref.HasPrefix(ast.InputRootRef) && fieldName(ref[1:]) == "" {
				fields[""] = true
			}
			return false
		})
	}
	if fields[""] {
		return nil
	}
	return slices.Sorted(maps.Keys(fields))
}

// excludes reports whether a compiled rule starts with a condition on input.action that is false for the given action.
func excludes(r *ast.Rule, action authorizer.Action) bool {
	name, field := ast.StringTerm(string(action)), ast.RefTerm(ast.InputRootDocument, ast.StringTerm("action"))
	first := r.Body[0]
	if r.Else != nil || first.Negated || !first.IsEquality() {
		return false
	}
	if first.Operand(0).Equal(field) {
		return ast.IsConstant(first.Operand(1).Value) && !first.Operand(1).Equal(name)
	}
	// The compiler turns `input.action in SET` into `x = input.action; internal.member_2(x, SET)`.
	if !first.Operand(1).Equal(field) || len(r.Body) < 2 {
		return false
	}
	in := r.Body[1]
	if in.Negated || !in.IsCall() || in.Operator().String() != ast.Member.Name || len(in.Operands()) != 2 || !in.Operand(0).Equal(first.Operand(0)) {
		return false
	}
	set, ok := in.Operand(1).Value.(ast.Set)
	return ok && ast.IsConstant(set) && !set.Contains(name)
}
