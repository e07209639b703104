package opa

import (
	"maps"
	"slices"
	"strings"

	"github.com/open-policy-agent/opa/v1/ast"
)

// shippedTests is the Rego package of the shipped policies' tests. NAME.rego counts as shipped if NAME_test.rego declares that package.
const shippedTests = "data.mezzo.shipped_test"

// testRuns returns the modules for each test run. A site's own files can extend the shipped rules, which could break the shipped
// tests. In that case, the shipped tests get a separate run without the site's extensions. All other tests see all rules.
func testRuns(modules map[string]*ast.Module) []map[string]*ast.Module {
	shipped, defined := map[string]bool{}, map[string]bool{}
	for name := range modules {
		tests := modules[strings.TrimSuffix(strings.TrimSuffix(name, testSuffix), ".rego")+testSuffix]
		if shipped[name] = tests != nil && tests.Package.Path.String() == shippedTests; shipped[name] {
			for _, r := range modules[name].Rules {
				defined[rulePath(r)] = true
			}
		}
	}
	alone, together, added := maps.Clone(modules), maps.Clone(modules), false
	for name, m := range modules {
		if shipped[name] {
			together[name] = without(m, isTest)
			continue
		}
		adds := func(r *ast.Rule) bool { return defined[rulePath(r)] }
		added = added || slices.ContainsFunc(m.Rules, adds)
		alone[name] = without(m, func(r *ast.Rule) bool { return adds(r) || isTest(r) })
	}
	if !added {
		return []map[string]*ast.Module{modules}
	}
	return []map[string]*ast.Module{together, alone}
}

func rulePath(r *ast.Rule) string {
	return r.Module.Package.Path.String() + "." + r.Head.Ref()[0].String()
}

// isTest reports whether OPA runs the rule as a test, or reports it as a skipped one.
func isTest(r *ast.Rule) bool {
	return slices.ContainsFunc(r.Head.Ref(), func(t *ast.Term) bool {
		return strings.HasPrefix(strings.TrimPrefix(strings.Trim(t.String(), `"`), "todo_"), "test_")
	})
}

func without(m *ast.Module, drop func(*ast.Rule) bool) *ast.Module {
	m = m.Copy()
	m.Rules = slices.DeleteFunc(m.Rules, drop)
	return m
}
