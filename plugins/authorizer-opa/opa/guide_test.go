package opa

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// regoBlocks returns the Rego examples of a page.
func regoBlocks(t *testing.T, page string) []string { return regoBelow(t, page, "") }

// regoBelow returns the Rego examples in a section of a page, or all of them if the heading is empty.
func regoBelow(t *testing.T, page, heading string) (blocks []string) {
	t.Helper()
	content, err := os.ReadFile("../../../" + page)
	if err != nil {
		t.Fatal(err)
	}
	text := string(content)
	if heading != "" {
		_, text, _ = strings.Cut(text, "\n## "+heading+"\n")
		text, _, _ = strings.Cut(text, "\n## ")
	}
	for _, m := range regexp.MustCompile("(?s)```rego\n(.*?)```").FindAllStringSubmatch(text, -1) {
		blocks = append(blocks, m[1])
	}
	return blocks
}

func TestFirstPolicyOfTheGuide(t *testing.T) {
	t.Parallel()
	blocks, dir := regoBlocks(t, "docs/policies.md"), t.TempDir()
	write(t, dir, "authz.rego", blocks[0])
	write(t, dir, "authz_test.rego", blocks[1])
	a := start(t, dir)
	if found, err := a.Check(t.Context(), authorizer.CheckRequest{}); err != nil || len(found) > 0 {
		t.Errorf("Check finds %v, %v", found, err)
	}
	report, err := a.Test(t.Context(), authorizer.TestOptions{})
	if err != nil || len(report.Results) != 2 || !report.Results[0].Passed || !report.Results[1].Passed {
		t.Errorf("got %+v, %v, want two tests that pass", report, err)
	}
}

// The manual's other rules can be added to the shipped policies, and pass `mezzo policy check --strict`.
func TestRulesOfTheManualHaveNoFindings(t *testing.T) {
	t.Parallel()
	dir := copyOfShipped(t)
	for _, pattern := range []string{"docs/*.md", "docs/*/*.md"} {
		pages, _ := fs.Glob(os.DirFS("../../.."), pattern) // the pattern is valid
		for _, page := range pages {
			for i, block := range regoBlocks(t, page) {
				if !strings.HasPrefix(block, "package ") {
					write(t, dir, fmt.Sprintf("%s-%d.rego", path.Base(page), i), "package mezzo.authz\n"+block)
				}
			}
		}
	}
	if found, err := tools(t, dir).Check(t.Context(), authorizer.CheckRequest{}); err != nil || len(found) > 0 {
		t.Errorf("got findings\n%serror %v", said(found), err)
	}
}

// Each rule denies what the guide says it does, and no other action.
func TestDenyRulesOfTheGuide(t *testing.T) {
	t.Parallel()
	cases := []struct { // in the guide's order
		action                  authorizer.Action // run_task if empty
		allowed, denied, exempt string
	}{
		{allowed: `{}`, denied: `{"labels": {"team": "x"}}`}, // the guide shows this one as a mistake
		{allowed: `{"labels": {"team": "db"}}`, denied: `{}`},
		{allowed: `{"volumes": ["nfs/web-a"]}`, denied: `{"volumes": ["nfs/web-a", "nfs/payroll-a"]}`, exempt: "finance"},
		{action: authorizer.ReserveResources, allowed: `{"parent_role": "*"}`, denied: `{"parent_role": "eng"}`, exempt: "platform"},
		{allowed: `{"capabilities": ["CAP_CHOWN"]}`, denied: `{"capabilities": ["CAP_CHOWN", "CAP_NET_RAW"]}`, exempt: "network"},
		{allowed: `{"labels": {"runtime": "runsc"}}`, denied: `{}`, exempt: "platform"},
		{allowed: `{"user": "root", "image": "debian"}`, denied: `{"user": "root", "images": ["debian"]}`},
		{allowed: `{"limit_amounts": {"cpus": 4}}`, denied: `{"limit_amounts": {"cpus": 4.5}}`},
		{action: authorizer.ScaleJob, allowed: `{"count": 100}`, denied: `{"count": 101}`},
	}
	rules := append(regoBelow(t, "docs/policies.md", "Missing fields"), regoBelow(t, "docs/policy-examples.md", "More rules")...)
	if len(rules) != len(cases) {
		t.Fatalf("the guide has %d rules, and this test %d", len(rules), len(cases))
	}
	for i, c := range cases {
		a, denies := start(t, policyDir(t, "allow := true\n"+rules[i])), cmp.Or(c.action, authorizer.RunTask)
		expect := func(principal string, action authorizer.Action, object string, want bool) {
			if got := allowsObject(t, a, authorizer.Subject{Principal: principal}, action, object); got != want {
				t.Errorf("%s by %q with %s: allowed is %v with\n%s", action, principal, object, got, rules[i])
			}
		}
		for _, principal := range []string{"web", ""} {
			expect(principal, denies, c.allowed, true)
			expect(principal, denies, c.denied, false)
			expect(principal, authorizer.KillTask, c.denied, true)
		}
		if c.exempt != "" {
			expect(c.exempt, denies, c.denied, true)
		}
	}
}

// Another issuer can put any claims into its tokens. That includes iss, unless its block has an issuer.
func TestClaimsInTheGuideCantBeForged(t *testing.T) {
	t.Parallel()
	a := start(t, policyDir(t, strings.Join(regoBlocks(t, "docs/authentication.md"), "")))
	claims := map[string]string{"iss": "https://ci.example.com", "repository": "shop"}
	for principal, want := range map[string]bool{"ci:build": true, "acme:ci:build": false} {
		who := authorizer.Subject{Principal: principal, Claims: claims}
		if got := allowsObject(t, a, who, authorizer.ViewTask, `{"labels": {"repository": "shop"}}`); got != want {
			t.Errorf("%s: allowed is %v", principal, got)
		}
	}
}

func allowsObject(t *testing.T, a *Authorizer, who authorizer.Subject, action authorizer.Action, object string) bool {
	t.Helper()
	var fields map[string]any
	if err := json.Unmarshal([]byte(object), &fields); err != nil {
		t.Fatal(err)
	}
	return ask(t, a, who, action, fields).Decisions[0].Allowed
}
