package opa

import (
	"github.com/open-policy-agent/opa/v1/ast"
	"github.com/open-policy-agent/opa/v1/rego"
	"github.com/open-policy-agent/opa/v1/types"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// defined is a function that is true for any value. It corrects partial evaluation, which doesn't preserve
// the meaning of negation.
//
// In `not startswith(input.object.name, "a")`, Rego evaluates input.object.name first, so the rule fails
// for objects without a name. Partial evaluation moves input.object.name back into the negation, which is
// then true for them. Policies that are compiled for filtering therefore have a call of this function after
// each such reference. Partial evaluation doesn't remove it.
const defined = "internal.defined"

var definedType = types.NewFunction(types.Args(types.A), types.B)

// definedFunction registers the function for evaluation.
func definedFunction() func(*rego.Rego) {
	return rego.Function1(&rego.Function{Name: defined, Decl: definedType},
		func(rego.BuiltinContext, *ast.Term) (*ast.Term, error) { return ast.BooleanTerm(true), nil })
}

// filterCompiler returns a compiler that adds the calls to policies.
func filterCompiler() *ast.Compiler {
	capabilities := ast.CapabilitiesForThisVersion()
	capabilities.Builtins = append(capabilities.Builtins, &ast.Builtin{Name: defined, Decl: definedType})
	return newCompiler().WithCapabilities(capabilities).WithStageAfterID(ast.StageRewriteDynamicTerms,
		ast.CompilerStageDefinition{Name: "Defined", MetricName: "compile_stage_defined", Stage: keepDefined})
}

// keepDefined adds a call after each reference in the bodies of the policies.
func keepDefined(c *ast.Compiler) *ast.Error {
	bodies := ast.NewGenericVisitor(func(x any) bool {
		switch x := x.(type) {
		case *ast.Rule:
			x.Body = withDefined(x.Body)
		case *ast.Every:
			x.Body = withDefined(x.Body)
		case *ast.Not:
			x.Body = withDefined(x.Body)
		case *ast.ArrayComprehension:
			x.Body = withDefined(x.Body)
		case *ast.SetComprehension:
			x.Body = withDefined(x.Body)
		case *ast.ObjectComprehension:
			x.Body = withDefined(x.Body)
		}
		return false
	})
	for name, m := range c.Modules {
		if name != verdictFile {
			bodies.Walk(m)
		}
	}
	return nil
}

func withDefined(b ast.Body) ast.Body {
	out := make(ast.Body, 0, len(b))
	for _, e := range b {
		out.Append(e)
		if v := lookedUp(e); v != nil {
			call := ast.NewExpr([]*ast.Term{ast.NewTerm(ast.MustParseRef(defined)), v})
			call.Location, call.Generated = e.Location, true
			out.Append(call)
		}
	}
	return out
}

// lookedUp returns the variable that an expression assigns a reference to, or nil if it doesn't.
func lookedUp(e *ast.Expr) *ast.Term {
	if e.Negated || !e.IsEquality() || len(e.Operands()) != 2 {
		return nil
	}
	for i := range 2 {
		_, isVar := e.Operand(i).Value.(ast.Var)
		_, isRef := e.Operand(1 - i).Value.(ast.Ref)
		if isVar && isRef {
			return e.Operand(i)
		}
	}
	return nil
}

// isDefined reports whether an expression is a call of the function.
func isDefined(e *ast.Expr) bool { return e.IsCall() && e.Operator().String() == defined }

// implied reports whether expression i of the body is a redundant call of the function. It is if another
// expression already fails when the value is undefined, or if the same call comes before it.
func implied(b ast.Body, i int) bool {
	if !isDefined(b[i]) || b[i].Negated {
		return false
	}
	ref, ok := b[i].Operand(0).Value.(ast.Ref)
	for j, e := range b {
		if !ok || j == i || e.Negated || len(e.With) > 0 || isDefined(e) && j > i {
			continue
		}
		operands := e.Operands()
		if t, one := e.Terms.(*ast.Term); one {
			operands = []*ast.Term{t}
		}
		for _, o := range operands {
			if longer, isRef := o.Value.(ast.Ref); isRef && longer.HasPrefix(ref) {
				return true
			}
		}
	}
	return false
}

// exists returns the predicate for a call of the function.
func exists(e *ast.Expr) (authorizer.Predicate, error) {
	x, err := newOperand(e, e.Operand(0), false)
	if err != nil || x.constant != nil {
		return authorizer.Always(), err
	}
	return x.within(0, authorizer.HasField(x.term(0, x.lists()))), nil
}
