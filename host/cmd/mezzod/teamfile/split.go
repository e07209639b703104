package teamfile

import (
	"bytes"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

// Split returns the teams in a cluster's file, or nil if it has none, and the file's text without them. The cluster's file is stored
// without teams, because other commands change them, too. A rollback or an old export would undo those changes.
func Split(name string, f *clusterfile.File) (teams *File, text string, _ error) {
	body := &hclsyntax.Body{Attributes: f.Rest.Attributes, SrcRange: f.Rest.SrcRange}
	body.Blocks = slices.DeleteFunc(slices.Clone(f.Rest.Blocks), func(b *hclsyntax.Block) bool { return isDefinition(b.Type) })
	if len(body.Attributes)+len(body.Blocks) == 0 {
		return nil, string(f.Source), nil
	}
	body.Blocks = append(body.Blocks, definitionsFor(body, f.Rest.Blocks)...)
	teams, err := Decode(name, body, hclfile.Inputs{Environment: true})
	if err != nil {
		return nil, "", err
	}
	rest, problems := hclwrite.ParseConfig(f.Source, name, hcl.InitialPos)
	if problems.HasErrors() {
		return nil, "", errorOf(name, problems)
	}
	for key := range f.Rest.Attributes {
		rest.Body().RemoveAttribute(key)
	}
	for _, b := range rest.Body().Blocks() {
		if b.Type() == "team" {
			rest.Body().RemoveBlock(b)
		}
	}
	if kept := bytes.TrimSpace(rest.Bytes()); len(kept) > 0 {
		text = string(kept) + "\n"
	}
	return teams, text, nil
}

func isDefinition(blockType string) bool { return blockType == "variable" || blockType == "locals" }

// definitionsFor returns the variables and locals that a body uses. The others may have values only on the machines.
func definitionsFor(body *hclsyntax.Body, all hclsyntax.Blocks) (used hclsyntax.Blocks) {
	seen := map[string]bool{}
	var visit hclsyntax.VisitFunc
	visit = func(node hclsyntax.Node) hcl.Diagnostics {
		root, name := referenceIn(node)
		if seen[root+"."+name] {
			return nil
		}
		seen[root+"."+name] = true
		for _, b := range all {
			if root == "var" && b.Type == "variable" && slices.Contains(b.Labels, name) {
				used = append(used, b)
			} else if local := b.Body.Attributes[name]; root == "local" && b.Type == "locals" && local != nil {
				used = append(used, &hclsyntax.Block{Type: b.Type, Body: &hclsyntax.Body{Attributes: hclsyntax.Attributes{name: local}}})
				_ = hclsyntax.VisitAll(local, visit) // visit reports nothing
			}
		}
		return nil
	}
	_ = hclsyntax.VisitAll(body, visit)
	return used
}

// referenceIn returns the two names of an expression such as var.region, or "" for other nodes.
func referenceIn(node hclsyntax.Node) (root, name string) {
	if e, is := node.(*hclsyntax.ScopeTraversalExpr); is && len(e.Traversal) > 1 {
		if step, is := e.Traversal[1].(hcl.TraverseAttr); is {
			return e.Traversal.RootName(), step.Name
		}
	}
	return "", ""
}
