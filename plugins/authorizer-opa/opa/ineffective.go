package opa

import (
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/open-policy-agent/opa/v1/ast"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// unusedDenyRules finds `deny` rules that are in the wrong package and that no other rule uses. They pass their tests, but never deny anything.
func unusedDenyRules(policies map[string]*ast.Module, entry string) []authorizer.Finding {
	c := newCompiler()
	if c.Compile(policies); c.Failed() {
		return findings(c.Errors)
	}
	var out []authorizer.Finding
	for _, m := range c.Modules {
		name, allows := strings.TrimPrefix(m.Package.Path.String(), "data."), c.GetRulesExact(m.Package.Path.Append(ast.StringTerm("allow")))
		// Masters and agents can share a folder and use different packages. If a package has a `default allow`, assume that one of them uses it.
		if name == entry || slices.ContainsFunc(allows, func(r *ast.Rule) bool { return r.Default }) {
			continue
		}
		for _, r := range m.Rules {
			if r.Head.Ref().String() == "deny" && len(c.Graph.Dependents(r)) == 0 {
				out = append(out, warning("unused_deny", r.Location, "this rule has no effect, because it's in package %s; move it to package %s", name, entry))
			}
		}
	}
	return out
}

// unbundledData finds data files that `opa build` silently leaves out.
func unbundledData(paths []string) []authorizer.Finding {
	var out []authorizer.Finding
	for _, root := range paths {
		err := find(root, func(path string, info fs.FileInfo) error {
			if !info.IsDir() && filepath.Ext(path) != ".rego" && !slices.Contains([]string{"data.json", "data.yaml", "data.yml"}, info.Name()) {
				out = append(out, warning("not_bundled", &ast.Location{File: path, Row: 1, Col: 1},
					"a bundle leaves this file out; move its content to data.json or data.yaml"))
			}
			return nil
		})
		if err != nil {
			out = append(out, finding(err))
		}
	}
	return out
}
