package jobfile

import (
	"regexp"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// maxPattern limits a pattern's size, because locals can form a cycle, or each double the one before.
const maxPattern = 256 << 10

// pattern is a regular expression for the texts that an HCL expression can have, with a group for each use of a variable.
type pattern struct {
	locals map[string]hclsyntax.Expression
	source []byte
	groups []patternGroup
}

// patternGroup captures a variable. An empty group at the start of a branch stands for the value that the branch's condition implies.
type patternGroup struct{ variable, implied string }

func (p *pattern) write(text string) { p.source = append(p.source, text...) }

func (p *pattern) add(expr hclsyntax.Expression) {
	if len(p.source) > maxPattern {
		return
	}
	p.write("(?:")
	defer p.write(")")
	switch e := expr.(type) {
	case *hclsyntax.TemplateWrapExpr:
		p.add(e.Wrapped)
	case *hclsyntax.TemplateExpr:
		for _, part := range e.Parts {
			p.add(part)
		}
	case *hclsyntax.ConditionalExpr:
		p.addBranch(e.TrueResult, e.Condition, hclsyntax.OpEqual)
		p.write("|")
		p.addBranch(e.FalseResult, e.Condition, hclsyntax.OpNotEqual)
	default:
		p.addLeaf(expr)
	}
}

func (p *pattern) addLeaf(expr hclsyntax.Expression) {
	text, isConstant := constantText(expr)
	switch variable, local := referenceTo("var", expr), p.locals[referenceTo("local", expr)]; {
	case isConstant:
		p.write(regexp.QuoteMeta(text))
	case variable != "":
		p.groups = append(p.groups, patternGroup{variable: variable})
		p.write("(.*?)")
	case local != nil:
		p.add(local)
	default:
		p.write(".*?")
	}
}

// addBranch adds a branch of a conditional. If its condition compares a variable with the operation op, the branch tells that value.
func (p *pattern) addBranch(result, condition hclsyntax.Expression, op *hclsyntax.Operation) {
	if c, ok := condition.(*hclsyntax.BinaryOpExpr); ok && c.Op == op {
		if text, isConstant := constantText(c.RHS); isConstant && referenceTo("var", c.LHS) != "" {
			p.groups = append(p.groups, patternGroup{referenceTo("var", c.LHS), text})
			p.write("()")
		}
	}
	p.add(result)
}

// referenceTo returns NAME if an expression is root.NAME, or else "".
func referenceTo(root string, expr hclsyntax.Expression) string {
	if e, ok := expr.(*hclsyntax.ScopeTraversalExpr); ok && len(e.Traversal) == 2 && e.Traversal.RootName() == root {
		step, _ := e.Traversal[1].(hcl.TraverseAttr)
		return step.Name
	}
	return ""
}

// constantText returns the value of an expression that is a constant string, number or bool.
func constantText(expr hcl.Expression) (text string, ok bool) {
	value, problems := expr.Value(nil)
	if problems.HasErrors() || checkSize(value) != nil {
		return "", false
	}
	value, err := convert.Convert(value, cty.String)
	if err != nil || value.IsNull() {
		return "", false
	}
	return value.AsString(), true
}
