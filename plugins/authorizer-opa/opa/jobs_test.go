package opa

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

const withMarker = "governs_jobs := true\n"

func askAboutJob(t *testing.T, a *Authorizer, principal string, action authorizer.Action, fields map[string]any) authorizer.Decision {
	t.Helper()
	answer, err := a.Authorize(t.Context(), authorizer.Request{
		Subject: authorizer.Subject{Principal: principal, Authenticated: true}, Action: action,
		Objects: []authorizer.Object{{Kind: kindOf(action), Fields: fields}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return answer.Decisions[0]
}

func TestMarker(t *testing.T) {
	t.Parallel()
	for rule, want := range map[string]authorizer.JobRules{
		"":                             authorizer.JobsDenyOnly,
		withMarker:                     authorizer.JobsGoverned,
		"default governs_jobs := true": authorizer.JobsGoverned,
		"governs_jobs := false":        authorizer.JobsDenyOnly,
		`governs_jobs := "true"`:       authorizer.JobsDenyOnly,
		"governs_jobs if data.opt_in":  authorizer.JobsDenyOnly,
	} {
		if got := (<-revisions(t, start(t, policyDir(t, "allow := true\n"+rule)))).Jobs; got != want {
			t.Errorf("with %q, Jobs is %q, want %q", rule, got, want)
		}
	}
}

func TestDecisionsAboutJobs(t *testing.T) {
	t.Parallel()
	const (
		nothing      = "default allow := false\n"
		readOnly     = nothing + `deny contains "read-only" if { input.subject.principal == "carol"; input.access == "write" }`
		onlyLaunches = nothing + `deny contains sprintf("no %s", [input.action]) if not input.action in {"run_task", "view_task"}`
		onlyOwn      = nothing + `deny contains "not yours" if not input.object.framework.principal == input.subject.principal`
		noStop       = onlyOwn + "\n" + `deny contains "keep it" if { input.action == "stop_job"; input.object.name == "shop" }`
		gathered     = nothing + "deny contains why if some why in found\n" + `found contains "banned" if input.subject.principal == "carol"` + "\n" +
			`found contains "no root" if input.object.user == "root"`
	)
	for _, c := range []struct {
		rules, principal, membership string
		action                       authorizer.Action
		denied                       string
	}{
		{nothing, "ann", "member", authorizer.RunJob, ""},
		{"allow := true", "ann", "", authorizer.RunJob, "only members"},
		{nothing + withMarker, "ann", "member", authorizer.RunJob, "no rule in package mezzo.authz allows run_job"},
		{"allow := true\n" + withMarker, "ann", "", authorizer.RunJob, ""},
		{readOnly, "carol", "member", authorizer.ChangeSecret, "read-only"},
		{readOnly, "carol", "member", authorizer.ViewJob, ""},
		{readOnly, "ann", "member", authorizer.ScaleJob, ""},
		{onlyLaunches, "ann", "member", authorizer.RunJob, ""},
		{onlyLaunches, "ann", "member", authorizer.ViewJob, ""},
		{onlyLaunches + "\n" + withMarker, "ann", "member", authorizer.RunJob, "no run_job"},
		{onlyOwn, "ann", "member", authorizer.RunJob, ""},
		{noStop, "ann", "member", authorizer.StopJob, "keep it"},
		{gathered, "carol", "admin", authorizer.ViewScheduler, "banned"},
		{nothing, "ann", "member", authorizer.IssueIdentity, "no rule"},
	} {
		a, job := start(t, policyDir(t, c.rules)), map[string]any{"team": "web", "name": "shop"}
		if c.membership != "" {
			job["membership"] = c.membership
		}
		d := askAboutJob(t, a, c.principal, c.action, job)
		if d.Allowed != (c.denied == "") || !strings.Contains(d.Reason, c.denied) {
			t.Errorf("%+v: got %+v", c, d)
		}
		f, err := a.Filter(t.Context(), authorizer.FilterRequest{Subject: authorizer.Subject{Principal: c.principal, Authenticated: true}, Action: c.action})
		if err != nil || !f.NeedsBatch && f.Predicate.Eval(authorizer.FieldsOf(job)) != d.Allowed || f.NeedsBatch && c.rules == readOnly {
			t.Errorf("%+v: the filter is %+v, %v", c, f, err)
		}
	}
}

func TestCheckKnowsJobs(t *testing.T) {
	t.Parallel()
	const viewers = "allow if views\nviews if input.action in {\"view_job\", \"view_task\"}\n"
	for rules, want := range map[string]string{
		viewers:              "p.rego:3:1: warning: allow rules have no effect on view_job",
		viewers + withMarker: "",
		"allow := true\ndeny contains \"no\" if input.action == \"stop_job\"":                            "",
		"allow := true\ngoverns_jobs if input.subject.authenticated":                                     "without conditions [no_marker]",
		withMarker + `allow if input.object.membership == "membr"`:                                       "[unknown_value]",
		withMarker + `allow if { input.action == "run_job"; input.object.image == "a" }`:                 "[unknown_field]",
		withMarker + `allow if { input.action == "run_job"; "a=b" in input.object.task.network_labels }`: "",
	} {
		found, err := tools(t, policyDir(t, rules)).Check(t.Context(), authorizer.CheckRequest{})
		if got := said(found); err != nil || !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s\ngot %q, %v, want %q", rules, got, err, want)
		}
	}
}

const onlyAnn = withMarker + `allow if input.subject.principal == "ann"`

func TestReplayShowsWhomTheMarkerLocksOut(t *testing.T) {
	t.Parallel()
	entry := func(principal, membership string, allowed bool) string {
		return fmt.Sprintf(`{"input": {"subject": {"principal": %q, "authenticated": true}, "action": "scale_job", "kind": "job",
			"object": {"team": "web", "name": "shop"%s}}, "result": {"allowed": %t}}`, principal, membership, allowed)
	}
	const member = `, "membership": "member"`
	log := []string{entry("bob", member, true), entry("ann", member, true), entry("ann", "", false)}
	got := replay(t, policyDir(t, onlyAnn), log...)
	if got[0].Change != authorizer.NewlyDenied || got[0].Principal != "bob" || got[0].Object != "job shop of team web" ||
		got[1].Change != "" || got[2].Change != authorizer.NewlyAllowed {
		t.Errorf("with the marker, got %+v", got)
	}
	for _, d := range replay(t, policyDir(t, "default allow := false"), log...) {
		if d.Change != "" {
			t.Errorf("without the marker, got %+v", d)
		}
	}
}

func TestShadowPoliciesHaveTheirOwnMarker(t *testing.T) {
	t.Parallel()
	a := startWith(t, "", Config{Policies: policyDir(t, "default allow := false"), ShadowPolicies: policyDir(t, onlyAnn)})
	awaitShadow(t, a, func(r authorizer.ShadowReport) bool { return r.Revision != "" })
	if d := askAboutJob(t, a, "bob", authorizer.StopJob, map[string]any{"team": "web", "name": "shop", "membership": "member"}); !d.Allowed {
		t.Fatalf("got %+v", d)
	}
	r := awaitShadow(t, a, func(r authorizer.ShadowReport) bool { return r.Compared == 1 })
	if d := r.Differences; len(d) != 1 || d[0].Latest.Change != authorizer.NewlyDenied || d[0].Latest.Object != "job shop of team web" {
		t.Errorf("the differences are %+v", d)
	}
}
