package opa

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// tools starts the plugin only for its tools.
func tools(t *testing.T, policies string) *Authorizer {
	t.Helper()
	a, err := New(t.Context(), sdk.Host{Logger: slog.New(slog.DiscardHandler), ToolsOnly: true}, Config{Policies: policies, Package: "mezzo.authz"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close() })
	return a
}

func shippedPath(t *testing.T) string {
	t.Helper()
	path, err := filepath.Abs(shipped)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// said formats findings, one per line.
func said(fs []authorizer.Finding) string {
	var b strings.Builder
	for _, f := range fs {
		fmt.Fprintf(&b, "%s:%d:%d: %s: %s [%s]\n", filepath.Base(f.Location.File), f.Location.Line, f.Location.Column, f.Severity, f.Message, f.Code)
	}
	return b.String()
}

func TestShippedPolicies(t *testing.T) {
	t.Parallel()
	a := tools(t, shippedPath(t))
	report, err := a.Test(t.Context(), authorizer.TestOptions{})
	if err != nil || len(report.Results) < 4 {
		t.Fatalf("Test: got %d results, %v, want at least 4", len(report.Results), err)
	}
	for _, r := range report.Results {
		if !r.Passed {
			t.Errorf("%s: %s", r.Name, r.Output)
		}
	}
	if fs, err := a.Check(t.Context(), authorizer.CheckRequest{}); err != nil || len(fs) > 0 {
		t.Errorf("Check: got findings\n%serror %v", said(fs), err)
	}
	if c, err := a.Coverage(t.Context(), authorizer.TestOptions{}); err != nil || c.Percent != 100 {
		t.Errorf("Coverage: got %+v, %v, want 100%%", c, err)
	}
}

const testedPolicy = `default allow := false

allow if input.action == "view_role"

allow if {
	input.action == "view_task"
	input.object.name == "a"
}
`

const policyTests = `package mezzo.authz_test

import data.mezzo.authz

test_roles_are_seen if {
	action := "view_role"
	print("asking", action)
	authz.allow with input as {"action": action}
}

test_nothing_else if not authz.allow with input as {"action": "run_task"}

test_wrong if {
	action := "view_flags"
	print("asking", action)
	authz.allow with input as {"action": action}
}

todo_test_later if false

test_cases[name] if {
	some name, action in {"roles": "view_role", "flags": "view_flags"}
	authz.allow with input as {"action": action}
}
`

func TestTests(t *testing.T) {
	t.Parallel()
	dir := policyDir(t, testedPolicy)
	write(t, dir, "p_test.rego", policyTests)
	a := tools(t, "")
	// For a file, the tests next to it are included.
	for _, path := range []string{dir, filepath.Join(dir, "p.rego")} {
		report, err := a.Test(t.Context(), authorizer.TestOptions{Paths: []string{path}})
		if err != nil || len(report.Results) != 5 {
			t.Fatalf("%s: got %+v, %v, want 5 results", path, report, err)
		}
		for i, want := range []struct {
			name   string
			line   int
			passed bool
			output string
		}{
			{"test_roles_are_seen", 5, true, "asking view_role"},
			{"test_nothing_else", 11, true, ""},
			{"test_wrong", 13, false, "asking view_flags\n" + dir + "/p_test.rego:16: this is false or undefined:\n    authz.allow with input as {\"action\": action}"},
			{"todo_test_later", 19, false, ""},
			{"test_cases", 21, false, "case flags failed"},
		} {
			r := report.Results[i]
			if r.Name != "data.mezzo.authz_test."+want.name || r.Location.Line != want.line || r.Location.File != filepath.Join(dir, "p_test.rego") ||
				r.Passed != want.passed || r.Skipped != (i == 3) || !strings.Contains(r.Output, want.output) {
				t.Errorf("result %d: got %+v, want %+v", i, r, want)
			}
		}
		if out := report.Results[2].Output; !strings.Contains(out, `"view_flags"`) {
			t.Errorf("got output %s, want the value of the variable", out)
		}
	}
	report, err := a.Test(t.Context(), authorizer.TestOptions{Paths: []string{dir}, Run: `\.test_(roles|nothing)`})
	if err != nil || len(report.Results) != 2 {
		t.Errorf("with a pattern: got %+v, %v, want 2 results", report, err)
	}
}

func TestCoverage(t *testing.T) {
	t.Parallel()
	dir := policyDir(t, testedPolicy)
	write(t, dir, "p_test.rego", policyTests)
	a := tools(t, dir)
	_, err := a.Coverage(t.Context(), authorizer.TestOptions{})
	if sdk.CodeOf(err) != sdk.FailedPrecondition || !strings.Contains(err.Error(), "2 failed") || !strings.Contains(err.Error(), "p_test.rego:13") {
		t.Errorf("with failing tests: got error %v", err)
	}
	c, err := a.Coverage(t.Context(), authorizer.TestOptions{Run: "test_roles"})
	if err != nil || len(c.Files) != 1 || c.Files[0].File != filepath.Join(dir, "p.rego") || c.Percent != c.Files[0].Percent {
		t.Fatalf("got %+v, %v", c, err)
	}
	if got := c.Files[0].NotCovered; !slices.Equal(got, []authorizer.LineRange{{First: 2, Last: 2}, {First: 6, Last: 8}}) || c.Percent != 20 {
		t.Errorf("got %+v, want 20%% and lines 2 and 6-8 not covered", c)
	}
}

func TestToolsErrors(t *testing.T) {
	t.Parallel()
	dir := policyDir(t, "allow if {")
	a := tools(t, dir)
	for name, c := range map[string]struct {
		call func() error
		code sdk.Code
		want string
	}{
		"expression": {func() error { _, err := a.Test(t.Context(), authorizer.TestOptions{Run: "("}); return err }, sdk.InvalidArgument, "missing closing )"},
		"missing": {func() error {
			_, err := a.Check(t.Context(), authorizer.CheckRequest{Paths: []string{dir + "/x"}})
			return err
		}, sdk.InvalidArgument, dir + "/x"},
		"relative": {func() error {
			_, err := a.Check(t.Context(), authorizer.CheckRequest{Paths: []string{"x"}})
			return err
		}, sdk.InvalidArgument, "not absolute"},
		"invalid": {func() error { _, err := a.Test(t.Context(), authorizer.TestOptions{}); return err }, sdk.FailedPrecondition, "p.rego:2"},
		"explain": {func() error {
			_, err := a.Explain(t.Context(), authorizer.ExplainOptions{Request: authorizer.Request{Action: authorizer.RunTask}})
			return err
		}, sdk.FailedPrecondition, "p.rego:2"},
		"action": {func() error {
			o := authorizer.ExplainOptions{Request: authorizer.Request{Action: "RUN_TASKS"}, Paths: []string{shippedPath(t)}}
			_, err := a.Explain(t.Context(), o)
			return err
		}, sdk.InvalidArgument, `did you mean "run_task"`},
		"decision": {func() error {
			_, err := a.Authorize(t.Context(), authorizer.Request{Action: authorizer.RunTask})
			return err
		}, sdk.FailedPrecondition, "only for its tools"},
		"filter": {func() error {
			_, err := a.Filter(t.Context(), authorizer.FilterRequest{Subject: authorizer.Subject{}, Action: authorizer.ViewTask})
			return err
		}, sdk.FailedPrecondition, "only for its tools"},
		"revisions": {func() error {
			return a.Revisions(t.Context(), authorizer.RevisionsRequest{}, func(authorizer.Revision) error { return nil })
		}, sdk.FailedPrecondition, "only for its tools"},
		"no policies": {func() error { _, err := tools(t, "").Check(t.Context(), authorizer.CheckRequest{}); return err }, sdk.InvalidArgument, "no policies to load"},
	} {
		if err := c.call(); sdk.CodeOf(err) != c.code || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got error %v (%v), want one with %q (%v)", name, err, sdk.CodeOf(err), c.want, c.code)
		}
	}
}

func TestExplain(t *testing.T) {
	t.Parallel()
	a := start(t, shippedPath(t))
	web := authorizer.Subject{Principal: "web", Authenticated: true}
	explain := func(action authorizer.Action, kind authorizer.Kind, fields ...map[string]any) (authorizer.Answer, string) {
		t.Helper()
		r := authorizer.Request{Subject: web, Action: action}
		for _, f := range fields {
			r.Objects = append(r.Objects, authorizer.Object{Kind: kind, Fields: f})
		}
		e, err := a.Explain(t.Context(), authorizer.ExplainOptions{Request: r})
		if err != nil {
			t.Fatal(err)
		}
		answer, err := a.Authorize(t.Context(), r)
		if err != nil || !slices.Equal(answer.Decisions, e.Answer.Decisions) || answer.Revision != e.Answer.Revision {
			t.Errorf("Explain: got %+v, but Authorize returns %+v, %v", e.Answer, answer, err)
		}
		return e.Answer, strings.Join(e.Trace, "\n")
	}
	answer, lines := explain(authorizer.RegisterFramework, authorizer.RoleKind, map[string]any{"name": "eng/website"})
	for _, want := range []string{
		"frameworks.rego:", "doesn't match\n    line ", `within(input.object.name, role)`, `input.object.name is "eng/website"`, `role is "eng/web"`,
		"\n    within at ", "\n        line ", "is false by default", `data.admins is ["operator"]`,
	} {
		if answer.Decisions[0].Allowed || !strings.Contains(lines, want) {
			t.Errorf("got trace\n%s\nwant %q in it", lines, want)
		}
	}
	rooted := map[string]any{"user": "root", "framework": map[string]any{"principal": "web"}}
	allowed := map[string]any{"user": "web", "framework": map[string]any{"principal": "web"}}
	_, lines = explain(authorizer.RunTask, authorizer.TaskKind, rooted, map[string]any{}, allowed)
	for _, want := range []string{": matches\n", `returns "teams may run tasks only as their own users`, "object 1, task:", "object 2, task:", "input.object.user is undefined"} {
		if !strings.Contains(lines, want) {
			t.Errorf("got trace\n%s\nwant %q in it", lines, want)
		}
	}
	// The trace includes the rules after the one that allows access, but none for other actions.
	answer, lines = explain(authorizer.ViewRole, authorizer.RoleKind)
	if !answer.Decisions[0].Allowed || !strings.Contains(lines, "\ndeny at ") || strings.Contains(lines, "input.action") {
		t.Errorf("got trace\n%s\nwant the rules for view_role in it", lines)
	}
}

// If paths are given, Explain uses those policies instead of the active ones.
func TestExplainOtherPolicies(t *testing.T) {
	t.Parallel()
	o := authorizer.ExplainOptions{Request: authorizer.Request{Action: authorizer.RunTask}, Paths: []string{policyDir(t, "allow if false")}}
	e, err := start(t, shippedPath(t)).Explain(t.Context(), o)
	if err != nil || e.Answer.Decisions[0].Allowed {
		t.Errorf("got %+v, %v, want access denied", e, err)
	}
}
