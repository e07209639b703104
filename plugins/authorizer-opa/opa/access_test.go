package opa

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// For an endpoint, input.access depends on the HTTP method, which is still unknown when a filter is built.
func TestAccessInDecisionsAndFilters(t *testing.T) {
	t.Parallel()
	a := start(t, policyDir(t, `allow if input.access == "read"
deny contains "hidden" if { input.access == "read"; input.object.path == "/hidden" }`))
	for _, c := range []struct {
		action authorizer.Action
		fields map[string]any
		want   bool
	}{
		{authorizer.ViewTask, nil, true},
		{authorizer.AccessSandbox, nil, true},
		{authorizer.AttachContainerOutput, nil, true},
		{authorizer.AttachContainerInput, nil, false},
		{authorizer.RunTask, nil, false},
		{authorizer.UpdateQuota, nil, false},
		{authorizer.GetEndpointWithPath, map[string]any{"method": "GET"}, true},
		{authorizer.GetEndpointWithPath, map[string]any{"method": "GET", "path": "/hidden"}, false},
		{authorizer.GetEndpointWithPath, map[string]any{"method": "POST"}, false},
		{authorizer.GetEndpointWithPath, nil, false},
	} {
		if got := ask(t, a, authorizer.Subject{}, c.action, c.fields).Decisions[0].Allowed; got != c.want {
			t.Errorf("%s %v: allowed is %v", c.action, c.fields, got)
		}
		f, err := a.Filter(t.Context(), authorizer.FilterRequest{Action: c.action})
		if err != nil || f.NeedsBatch || f.Predicate.Eval(authorizer.FieldsOf(c.fields)) != c.want {
			t.Errorf("%s %v: got the filter %+v, %v", c.action, c.fields, f, err)
		}
	}
}

func TestAmountsInDecisionsAndFilters(t *testing.T) {
	t.Parallel()
	a := start(t, policyDir(t, "allow := true\ndeny contains \"too large\" if input.object.limit_amounts.cpus > 4"))
	f, err := a.Filter(t.Context(), authorizer.FilterRequest{Action: authorizer.RunTask})
	if err != nil || f.NeedsBatch {
		t.Fatalf("got the filter %+v, %v", f, err)
	}
	for cpus, want := range map[float64]bool{0.1: true, 4: true, 4.001: false, 1e15: false} {
		task := map[string]any{"limit_amounts": map[string]any{"cpus": cpus}}
		answer := ask(t, a, authorizer.Subject{}, authorizer.RunTask, task)
		if answer.Decisions[0].Allowed != want || f.Predicate.Eval(authorizer.FieldsOf(task)) != want || !slices.Contains(answer.DependsOn, "limit_amounts.cpus") {
			t.Errorf("%g CPUs: got %+v and the filter %+v", cpus, answer, f.Predicate)
		}
	}
}
