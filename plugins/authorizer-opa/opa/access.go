package opa

import (
	"context"

	"github.com/open-policy-agent/opa/v1/ast"
	"github.com/open-policy-agent/opa/v1/rego"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// accessTerm returns the value of input.access. The object argument is nil if the object is unknown.
func accessTerm(action authorizer.Action, object *ast.Term) *ast.Term {
	var method ast.String
	if object != nil && action == authorizer.GetEndpointWithPath {
		if t := object.Get(ast.StringTerm("method")); t != nil {
			method, _ = t.Value.(ast.String)
		}
	}
	return ast.StringTerm(string(action.Access(string(method))))
}

func readsAccess(c *ast.Compiler) (found bool) {
	for _, m := range c.Modules {
		ast.WalkRefs(m, func(ref ast.Ref) bool {
			if ref.HasPrefix(ast.InputRootRef) {
				name := fieldName(ref[1:])
				found = found || name == "" || name == "access"
			}
			return found
		})
	}
	return found
}

// partialEndpoint is like policy.partial, but for endpoints. An endpoint's input.access depends on the object, which is
// unknown here. So the policy is evaluated twice, once for reads and once for writes.
func (p *policy) partialEndpoint(ctx context.Context, subject *ast.Term) (*rego.PartialQueries, error) {
	both := &rego.PartialQueries{}
	for _, c := range []struct {
		access    authorizer.Access
		condition string
	}{{authorizer.Read, `input.object.method = "GET"`}, {authorizer.Write, `not input.object.method = "GET"`}} {
		in := ast.NewTerm(input(subject, authorizer.GetEndpointWithPath, authorizer.EndpointKind, nil))
		in.Value.(ast.Object).Insert(ast.StringTerm("access"), ast.StringTerm(string(c.access)))
		left, err := p.filter.Partial(ctx, rego.EvalParsedInput(in.Value), rego.EvalPartialNamespace("partial_"+string(c.access)))
		if err != nil {
			return nil, err
		}
		for _, q := range left.Queries {
			q.Append(ast.MustParseExpr(c.condition))
			both.Queries = append(both.Queries, q)
		}
		both.Support = append(both.Support, left.Support...)
	}
	return both, nil
}
