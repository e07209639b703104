package hclfile

import (
	"os"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// Use is a variable, local or environment variable that a value depends on.
type Use struct {
	// Name is the full name, such as var.rack, local.zone or env.HOME.
	Name string `json:"name"`
	// From says where the value was set: a file and line, a flag, or the environment.
	From string `json:"from"`
	// Sensitive is set for a variable that must not be shown.
	Sensitive bool `json:"sensitive,omitempty"`
}

// Trace returns the variables, locals and environment variables that an expression uses, directly or through locals.
func (s *Scope) Trace(expr hcl.Expression) []Use {
	if merged, ok := expr.(interface{ Trace(*Scope) []Use }); ok { // it has parts from another scope
		return merged.Trace(s)
	}
	return s.trace(expr, nil)
}

// Refers reports whether an expression uses root.name, such as var.rack.
func Refers(expr hcl.Expression, root, name string) bool {
	return slices.Contains(references(expr, root, map[string]bool{name: true}), name)
}

func (s *Scope) trace(expr hcl.Expression, uses []Use) []Use {
	add := func(u Use) (isNew bool) {
		if isNew = !slices.Contains(uses, u); isNew {
			uses = append(uses, u)
		}
		return isNew
	}
	for _, name := range references(expr, "var", s.variables) {
		if v := s.variables[name]; v != nil {
			add(Use{Name: "var." + name, From: v.from, Sensitive: v.sensitive})
		}
	}
	for _, name := range references(expr, "local", s.locals) {
		if a := s.locals[name]; a != nil && add(Use{Name: "local." + name, From: position(a.Range)}) {
			uses = s.trace(a.Expr, uses)
		}
	}
	for _, name := range s.environment(expr) {
		if _, set := os.LookupEnv(name); set {
			add(Use{Name: "env." + name, From: "the environment"})
		} else {
			add(Use{Name: "env." + name, From: "its default"})
		}
	}
	return uses
}

// environment returns the names that an expression passes to the function env.
func (s *Scope) environment(expr hcl.Expression) (names []string) {
	root, ok := expr.(hclsyntax.Node)
	if !ok {
		return nil
	}
	_ = hclsyntax.VisitAll(root, func(n hclsyntax.Node) hcl.Diagnostics { // the callback returns no errors
		if call, ok := n.(*hclsyntax.FunctionCallExpr); ok && call.Name == "env" && len(call.Args) > 0 {
			if name, diags := call.Args[0].Value(s.Context); !diags.HasErrors() && name.Type() == cty.String && !name.IsNull() {
				names = append(names, name.AsString())
			}
		}
		return nil
	})
	return names
}
