package clusterfile

import (
	"slices"

	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

// Declarations returns a body with the variables and locals that attributes use, directly or through locals. Each local has a block of
// its own.
func (f *File) Declarations(attributes ...*hclsyntax.Attribute) *hclsyntax.Body {
	used, found := &hclsyntax.Body{}, map[hclsyntax.Node]bool{}
	for pending := slices.Clone(attributes); len(pending) > 0; pending = pending[1:] {
		expr := pending[0].Expr
		for _, b := range f.Rest.Blocks {
			if b.Type == "variable" && len(b.Labels) == 1 && !found[b] && hclfile.Refers(expr, "var", b.Labels[0]) {
				found[b], used.Blocks = true, append(used.Blocks, b)
			}
			for name, a := range b.Body.Attributes {
				if b.Type == "locals" && !found[a] && hclfile.Refers(expr, "local", name) {
					local := *b
					local.Body = &hclsyntax.Body{Attributes: hclsyntax.Attributes{name: a}}
					found[a], used.Blocks, pending = true, append(used.Blocks, &local), append(pending, a)
				}
			}
		}
	}
	return used
}

func hasVariable(body *hclsyntax.Body, name string) bool {
	return slices.ContainsFunc(body.Blocks, func(b *hclsyntax.Block) bool { return blockPath(b) == "variable."+name })
}
