package hclfile

import (
	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// Bind returns an expression that always uses the scope's variables, so that it can be merged with a file that has its own.
func (s *Scope) Bind(expr hclsyntax.Expression) hclsyntax.Expression { return bound{expr, s} }

type bound struct {
	hclsyntax.Expression
	scope *Scope
}

func (b bound) Value(*hcl.EvalContext) (cty.Value, hcl.Diagnostics) {
	return b.Expression.Value(b.scope.Context)
}

func (b bound) Trace(*Scope) []Use { return b.scope.Trace(b.Expression) }

// UnwrapExpression lets hcl.ExprList and hcl.ExprMap find the positions of elements.
func (b bound) UnwrapExpression() hcl.Expression { return b.Expression }
