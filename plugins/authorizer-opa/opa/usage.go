package opa

import (
	"encoding/json"
	"fmt"

	"github.com/open-policy-agent/opa/v1/ast"

	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// usageKey is the data key under which policies find each role's resource-hours for the current month.
const usageKey = "monthly_usage"

func readsUsage(c *ast.Compiler) (found bool) {
	prefix := ast.DefaultRootRef.Append(ast.StringTerm(usageKey))
	for _, m := range c.Modules {
		ast.WalkRefs(m, func(ref ast.Ref) bool {
			found = found || ref.HasPrefix(prefix)
			return found
		})
	}
	return found
}

// sharedData returns the shared teams and the month's usage, to be merged into a policy's data. Only policies that read the
// usage get it, because it changes every minute and each change empties the host's caches. The caller holds a.switching.
func (a *Authorizer) sharedData(p *policy) (teams, error) {
	var t teams
	if a.config.Shared {
		t = a.documents[document.Teams()].Data
	}
	var newest document.Document // a renamed allocator may have left an old document behind
	for _, d := range a.documents {
		if d.Name == document.MonthlyUsage && d.Version > newest.Version {
			newest = d
		}
	}
	if newest.Version == 0 || !p.readsUsage && a.config.ShadowPolicies == "" {
		return t, nil
	}
	var month struct {
		Roles json.RawMessage `json:"roles"`
	}
	if err := json.Unmarshal(newest.Data, &month); err != nil {
		return nil, fmt.Errorf("decode the shared document %s: %w", newest.Key, err)
	}
	data, err := t.decode()
	if err != nil {
		return nil, err
	}
	if data == nil {
		data = map[string]any{}
	}
	data[usageKey] = month.Roles
	return json.Marshal(data)
}
