package opa

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// siteRules are rules that an operator might add. Each one changes a decision that Mezzo's shipped policy tests check.
var siteRules = map[string]string{
	"labels": `deny contains "tasks need the label cost_center" if {
		input.action == "run_task"
		object.get(input.object, ["labels", "cost_center"], "") == ""
	}`,
	"login":   `deny contains "sign in first" if not input.subject.authenticated`,
	"oncall":  `allow if { input.action == "kill_task"; input.subject.principal == "web" }`,
	"quotas":  `allow if { input.action == "update_weight"; own_role(input.object.name) }`,
	"admins":  `listed_admin if input.subject.principal == "platform"`,
	"folders": `mountable(path) if within(path, "/srv")`,
}

const siteTests = `package mezzo.authz_test
import data.mezzo.shipped_test as shipped
web := {"principal": "web", "authenticated": true}
task := {"user": "web", "framework": {"principal": "web"}}
test_labels if {
	shipped.denied(web, "run_task", task) == {"tasks need the label cost_center"}
	shipped.allowed(web, "run_task", object.union(task, {"labels": {"cost_center": "7"}, "host_paths": ["/srv/db"]}))
}
test_oncall if shipped.allowed(web, "kill_task", {"framework": {"principal": "batch"}})
test_wrong if shipped.allowed(web, "run_task", task)
`

func copyOfShipped(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(shipped)); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestAddedRulesDontBreakTheShippedTests(t *testing.T) {
	t.Parallel()
	dir := copyOfShipped(t)
	for name, rule := range siteRules {
		write(t, dir, name+".rego", "package mezzo.authz\n"+rule)
	}
	write(t, dir, "labels_test.rego", siteTests)
	// The shipped tests must still notice a change to a shipped file, even if the change calls the site's functions.
	write(t, dir, "helpers.rego", "package mezzo.authz\nanything(_) := true")
	write(t, dir, "images.rego", readFile(t, filepath.Join(dir, "images.rego"))+"\nlisted(image, _) if anything(image)")
	report, err := start(t, dir).Test(t.Context(), authorizer.TestOptions{})
	if err != nil {
		t.Fatal(err)
	}
	var failed []string
	seen := map[string]bool{}
	for _, r := range report.Results {
		if !r.Passed || seen[r.Name] {
			failed = append(failed, r.Name)
		}
		seen[r.Name] = true
	}
	want := []string{
		shippedTests + ".test_teams_use_only_their_images", "data.mezzo.authz_test.test_wrong",
		shippedTests + ".test_executors_of_administrators_keep_out_of_the_teams_lists",
	}
	if !slices.Equal(failed, want) || len(seen) < 40 || !seen["data.mezzo.authz_test.test_oncall"] {
		t.Errorf("of %d tests, these failed or ran twice: %q, want %q", len(seen), failed, want)
	}
}

// A site may keep its complete policy in one file. The shipped files must not load next to that file, because they would
// bring back permissions that the site has deleted.
func TestShippedPoliciesDontMixWithACompletePolicy(t *testing.T) {
	t.Parallel()
	dir := copyOfShipped(t)
	write(t, dir, "authz.rego", "package mezzo.authz\ndefault allow := false")
	_, err := start(t, shipped).policyAt(t.Context(), []string{dir})
	if err == nil || !strings.Contains(err.Error(), "multiple default rules") {
		t.Errorf("got %v, want an error about the two defaults", err)
	}
}
