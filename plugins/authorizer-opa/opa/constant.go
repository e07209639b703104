package opa

import (
	"maps"
	"slices"

	"github.com/open-policy-agent/opa/v1/ast"
	"github.com/open-policy-agent/opa/v1/rego"
)

// mostConstants limits how many constants a FilterAnswer lists for each field.
const mostConstants = 1000

// constants returns a FIELD=VALUE entry for each string that a partially evaluated policy compares with a field of the object.
func constants(left *rego.PartialQueries) (all []string) {
	found := map[string]map[string]bool{}
	visit := func(b ast.Body) bool {
		aliases := map[ast.Var][]string{} // variables that stand for fields
		for _, e := range b {
			fields, texts, vars := partsOf(e, aliases)
			for _, v := range vars {
				aliases[v] = fields
			}
			for _, field := range fields {
				if found[field] == nil {
					found[field] = map[string]bool{}
				}
				for _, text := range texts {
					found[field][text] = true
				}
			}
		}
		return false
	}
	for _, q := range left.Queries {
		ast.WalkBodies(q, visit)
	}
	for _, m := range left.Support {
		ast.WalkBodies(m, visit)
	}
	for _, field := range slices.Sorted(maps.Keys(found)) {
		texts := slices.Sorted(maps.Keys(found[field]))
		for _, text := range texts[:min(len(texts), mostConstants)] {
			all = append(all, field+"="+text)
		}
	}
	return all
}

// partsOf returns the object fields that an expression reads, its string literals, and its variables that aren't aliases of fields.
func partsOf(e *ast.Expr, aliases map[ast.Var][]string) (fields, texts []string, vars []ast.Var) {
	object := ast.InputRootRef.Append(ast.StringTerm("object"))
	ast.WalkTerms(e, func(t *ast.Term) bool {
		switch v := t.Value.(type) {
		case ast.Ref:
			if v.HasPrefix(object) {
				fields = append(fields, fieldName(v[len(object):]))
			}
			_, builtin := ast.BuiltinMap[v.String()]
			head, named := v[0].Value.(ast.Var)
			return builtin || named && isOperator(head) || v.HasPrefix(ast.InputRootRef) // the names in a path aren't constants
		case ast.String:
			texts = append(texts, string(v))
		case ast.Var:
			if known := aliases[v]; len(known) > 0 {
				fields = append(fields, known...)
			} else {
				vars = append(vars, v)
			}
		}
		return false
	})
	slices.Sort(fields)
	return slices.Compact(fields), texts, vars
}
