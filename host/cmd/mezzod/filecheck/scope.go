package filecheck

import (
	"maps"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"

	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

// evaluate gives values to the variables and locals that the machines blocks use. A variable without a default is unknown.
func (c *checker) evaluate() {
	var attributes []*hclsyntax.Attribute
	for _, g := range c.file.Groups {
		_ = hclsyntax.VisitAll(g.Block, func(n hclsyntax.Node) hcl.Diagnostics { // the callback returns no errors
			if a, ok := n.(*hclsyntax.Attribute); ok {
				attributes = append(attributes, a)
			}
			return nil
		})
	}
	used := c.file.Declarations(attributes...)
	for i, b := range used.Blocks {
		if b.Type == "variable" && b.Body.Attributes["default"] == nil {
			used.Blocks[i] = withUnknownDefault(b)
		}
	}
	scope, _, problems := hclfile.Evaluate(used, hclfile.Inputs{}, hclfile.Options{Functions: functions(), Flag: "--var"})
	c.eval, c.problems = scope.Context, problems
	for _, b := range c.file.Rest.Blocks {
		if b.Type == "variable" && len(b.Labels) == 1 {
			c.checkVariable(b)
		}
	}
}

func withUnknownDefault(variable *hclsyntax.Block) *hclsyntax.Block {
	b, body := *variable, *variable.Body
	b.Body, body.Attributes = &body, hclsyntax.Attributes{}
	maps.Copy(body.Attributes, variable.Body.Attributes)
	body.Attributes["default"] = &hclsyntax.Attribute{Name: "default", Expr: &hclsyntax.LiteralValueExpr{Val: cty.DynamicVal}}
	return &b
}

func (c *checker) checkVariable(b *hclsyntax.Block) {
	eval := &hcl.EvalContext{Functions: functions()}
	if valueOf(b, "sensitive", eval).RawEquals(cty.True) && isWritten(valueOf(b, "default", eval)) {
		c.refuseSecret(b.Body.Attributes["default"], "var."+b.Labels[0])
	}
}

// valueOf returns null if a block lacks an attribute, and an unknown value if the attribute is invalid.
func valueOf(b *hclsyntax.Block, name string, eval *hcl.EvalContext) cty.Value {
	a := b.Body.Attributes[name]
	if a == nil {
		return cty.NullVal(cty.DynamicPseudoType)
	}
	value, problems := a.Expr.Value(eval)
	if problems.HasErrors() {
		return cty.DynamicVal
	}
	return value
}

// functions returns those of a configuration, but reads nothing on this machine. env returns its default, which is written in the file.
func functions() map[string]function.Function {
	all := hclfile.Functions("")
	for _, name := range []string{"env", "file", "abspath"} {
		all[name] = function.New(&function.Spec{
			Params: all[name].Params(), VarParam: all[name].VarParam(), Type: function.StaticReturnType(cty.String),
			Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
				if len(args) > 1 && args[1].AsString() != "" {
					return args[1], nil
				}
				return cty.UnknownVal(cty.String), nil
			},
		})
	}
	return all
}
