package opa

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

const allowRole = "\nallow if input.object.name in roles[input.subject.principal]"

// storedPolicies have the forms that OPA 1.24 is stricter about. Under release 0.3.0, each lets ops see the tasks a and b, but not c.
var storedPolicies = map[string]string{
	"a call that can't succeed": `named(x) if x.name == "c"
		allow if named({"id": 1})
		allow if input.object.name in {"a", "b"}`,
	"a negated call stays negated": `named(x) if x.name == "c"
		allow if named({"id": 1})
		allow if not named(input.object)`,
	"such a call in a mocked function": `gpus(x) := x.gpus
		big(_) if gpus({"cpus": 1}) > 0
		small(name) if name != "c"
		allow if big(input.object.name) with big as small`,
	"such a call in a comprehension": `positive(x) if x.size > 0
		deny contains "large" if count([1 | some x in [{"id": 1}]; positive(x)]) > 0
		allow if input.object.name != "c"`,
	"functions that can't be called": `check[kind](x) := x if kind := "task"
		other[input.action](x) := x
		allow if input.object.name != "c"`,
	"a bare call that would allow": `known() := input.subject.authenticated
		allow if known()
		allow if input.object.name in {"a", "b"}`,
	"a bare call that would lift a denial": `known() := input.subject.authenticated
		allow if true
		deny contains "no" if { input.object.name == "c"; not known() }`,
	"a call whose result is used": `name() := input.object.name
		allow if name() != "c"`,
	"a set that is added to": `roles[team] := {"a"} if some team in ["dev", "ops"]
		roles.ops contains "b"
		roles.dev contains "c"` + allowRole,
	"a set that isn't added to": `roles[team] := {"a", "b"} if some team in ["dev", "ops"]
		roles.ops contains "c" if input.subject.principal == "root"
		roles.dev contains "c"` + allowRole,
	"a nested set": `teams[name].tasks := {"a"} if some name in ["dev", "ops"]
		teams.ops.tasks contains "b"
		allow if input.object.name in teams.ops.tasks`,
	"a set that copies another": `roles[team] := {"a"} if some team in ["dev", "ops"]
		roles.dev contains "b"
		roles.ops contains "b" if "a" in roles.dev` + allowRole,
}

func TestStoredPoliciesDecideAsBefore(t *testing.T) {
	t.Parallel()
	ops := authorizer.Subject{Principal: "ops", Authenticated: true}
	for name, rego := range storedPolicies {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := policyDir(t, rego)
			a := start(t, dir)
			filter, err := a.Filter(t.Context(), authorizer.FilterRequest{Subject: ops, Action: authorizer.ViewTask})
			if err != nil {
				t.Fatal(err)
			}
			for task, want := range map[string]bool{"a": true, "b": true, "c": false} {
				object := map[string]any{"name": task}
				if got := ask(t, a, ops, authorizer.ViewTask, object).Decisions[0]; got.Allowed != want {
					t.Errorf("task %s: got %+v, want allowed to be %t", task, got, want)
				}
				if !filter.NeedsBatch && filter.Predicate.Eval(authorizer.FieldsOf(object)) != want {
					t.Errorf("task %s: the predicate %+v doesn't say %t", task, filter.Predicate, want)
				}
			}
			write(t, dir, "p_test.rego", `package mezzo.authz
				test_b if allow with input as {"subject": {"principal": "ops"}, "object": {"name": "b"}}`)
			if report, err := a.Test(t.Context(), authorizer.TestOptions{}); err != nil || !report.Results[0].Passed {
				t.Errorf("got test report %+v, error %v", report, err)
			}
			if found, err := a.Check(t.Context(), authorizer.CheckRequest{}); err != nil || slices.ContainsFunc(found, isError) {
				t.Errorf("got findings %+v, error %v", found, err)
			}
		})
	}
}

func TestValuesBesideASetAreUnchanged(t *testing.T) {
	t.Parallel()
	a := start(t, policyDir(t, `limits[n] := n * 2 if some n in [1, 2]
		limits.names contains "a"
		roles[team] := set() if team := "ops"
		roles.ops contains "a" if false
		allow if [limits, roles] == [{1: 2, 2: 4, "names": {"a"}}, {"ops": set()}]`))
	if got := ask(t, a, authorizer.Subject{}, authorizer.RunTask).Decisions[0]; !got.Allowed {
		t.Errorf("got %+v, want it allowed", got)
	}
}

func TestCheckWarnsOfACallThatCannotSucceed(t *testing.T) {
	t.Parallel()
	for name, code := range map[string]string{"a call that can't succeed": "strict", "a bare call that would allow": "bare_call"} {
		found, err := start(t, policyDir(t, storedPolicies[name])).Check(t.Context(), authorizer.CheckRequest{})
		if err != nil || !slices.ContainsFunc(found, func(f authorizer.Finding) bool { return f.Code == code && f.Location.Line == 3 }) {
			t.Errorf("%s: got findings %+v, error %v, want the warning %s for line 3", name, found, err, code)
		}
	}
}
