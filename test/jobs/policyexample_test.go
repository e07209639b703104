//go:build linux

package jobs

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"reflect"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const examplesPage = "policy-examples.md"

// push adds rules to the site's policies, and makes them the shared ones.
func (s governedSite) push(rules string) {
	s.T.Helper()
	cluster.Write(s.T, s.Site.Policies, "site.rego", rules)
	says(s.T, s.as("operator", "policy", "push", s.Site.Policies, "--yes"), 0, "in force")
}

func TestOnlyCISendsImages(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	alice, ci := s.userOf("alice"), s.userOf("ci")
	early, built := shellImage(t, v1.Config{Env: []string{"BY=alice"}}), shellImage(t, v1.Config{Env: []string{"BY=ci"}})
	run := func(digest string) cluster.Result {
		return s.as("alice", "job", "run", s.file("site", fmt.Sprintf(`image = "images.mezzo/shop/site@%s";%s`, digest, sleeps)))
	}
	earlyDigest := alice.push("site", early)
	s.push(cluster.RulesOf(t, examplesPage, "Only CI sends images"))

	forJob := &job.Spec{Name: "site", Task: job.Task{Image: "images.mezzo/shop/site@" + earlyDigest}}
	for _, spec := range []*job.Spec{nil, forJob} {
		_, err := alice.client.PushImage(t.Context(), api.Push{Name: "site", Image: built, Job: spec})
		refused(t, err, "only CI sends images")
	}
	refused(t, alice.client.TagImage(t.Context(), "site", earlyDigest), "only CI sends images")
	folder := filepath.Dir(cluster.Write(t, t.TempDir(), "notes", "text"))
	says(t, s.as("alice", "job", "run", s.file("files", fmt.Sprintf(`upload %q {};%s`, folder, sleeps))), 0)
	says(t, run(ci.push("site", built)), 0)

	t.Log("it takes the manifest to become an image's sender, not just its digest")
	const offer = `{"image": "site", "size": 2}`
	s.expect("ci", "POST /v1/uploads/"+earlyDigest, offer, http.StatusOK, "false")
	s.expect("ci", "PUT /v1/uploads/"+earlyDigest, offer+"\n{}", http.StatusBadRequest, "digest")
	says(t, run(earlyDigest), 1, "CI hasn't sent the image")
	ci.push("site", early)
	s.jobs.Kill()
	s.jobs.Start()
	cluster.Eventually(t, "the scheduler is back", func() error { return alice.client.Get(t.Context(), "/v1/jobs", new(any)) })
	says(t, run(earlyDigest), 0)
}

func TestNoWorkspaceWithoutAnIdleLimit(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	s.push(cluster.RulesOf(t, examplesPage, "No workspace without an idle limit"))
	submit := func(name, kind string) string {
		return fmt.Sprintf(`{"jobs": [{"name": %q, "type": %q, "task": {"command": "exec sleep 1000"}}]}`, name, kind)
	}
	const post = "POST /v1/jobs"
	workspace := submit(job.WorkspaceName("alice"), "batch")
	s.expect("alice", post, submit(job.WorkspaceName("alice"), "service"), http.StatusForbidden, "needs an idle limit")
	for _, limit := range [][2]string{{"0s", "needs an idle limit"}, {"9h", "8 hours at most"}} {
		s.expect("alice", post, workspace, http.StatusOK, "")
		says(t, s.as("alice", "job", "stop", job.WorkspaceName("alice")), 0)
		says(t, s.apply(fmt.Sprintf("team \"shop\" {\nmembers = [\"alice\"]\nworkspace_idle = %q\n}", limit[0]), "--yes"), 0)
		says(t, s.as("alice", "workspace", "start", "--detach", "--image", "unused"), 1, limit[1])
		s.expect("alice", post, submit("other", "batch"), http.StatusOK, "")
		says(t, s.apply("team \"shop\" {\nmembers = [\"alice\"]\nworkspace_idle = \"8h\"\n}", "--yes"), 0)
	}
}

func TestPoliciesKnowOneOffCommands(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	s.expect("alice", "POST /v1/jobs", `{"secrets": {"key": "eA=="}}`, http.StatusOK, "")
	says(t, s.as("alice", "job", "run", s.file("app/web", sleeps+`;port "http" {};ready { command = "true" }`)), 0)
	says(t, s.as("alice", "job", "run", s.file("app/db", sleeps+`;secret "key" { env = "KEY" }`)), 0)
	s.push(`package mezzo.authz
		deny contains "only commands of app/web" if {
			input.action == "run_job"
			object.get(input.object, "one_off_of", "") != "app/web"
		}
		deny contains sprintf("it's a command of %s", [input.object.one_off_of]) if {
			input.action == "run_job"
			"app/db" in input.object.shares_with
		}
		deny contains "it shares with app/db" if "app/db" in input.object.shares_with`)
	says(t, s.as("alice", "job", "exec-once", "app/web", "--", "echo", "migrated"), 0, "migrated")
	says(t, s.as("alice", "job", "exec-once", "app/db", "--", "true"), 125, "it's a command of app/db")

	const lookalike = `{"jobs": [{"name": "app/web-once-x", "type": "batch", "one_off": %t,
		"task": {"args": ["true"], "secret": [{"name": "key", "env": "KEY"}]}}]}`
	for _, marked := range []bool{true, false} {
		s.expect("alice", "POST /v1/jobs", fmt.Sprintf(lookalike, marked), http.StatusForbidden, "only commands of app/web")
		s.expect("alice", "POST /v1/jobs", fmt.Sprintf(lookalike, marked), http.StatusForbidden, "it shares with app/db")
	}
}

// deniedIn returns how many running tasks `mezzo policy diff` counts as newly denied, and which stored jobs it names.
func deniedIn(t *testing.T, output string) (tasks int, jobs []string) {
	t.Helper()
	var r struct {
		Tasks struct {
			Denied int `json:"newly_denied"`
		}
		Jobs struct{ Groups []struct{ Jobs []string } }
	}
	must(t, json.Unmarshal([]byte(output), &r))
	for _, g := range r.Jobs.Groups {
		jobs = append(jobs, g.Jobs...)
	}
	return r.Tasks.Denied, jobs
}

func TestChangesNameStoredJobs(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	s.push("package mezzo.authz\n")
	const repository = "RESTIC_REPOSITORY=rest:http://127.0.0.1:1/\nRESTIC_PASSWORD=x\n"
	secrets := ok(json.Marshal(map[string][]byte{"backups": []byte(repository)}))(t)
	const monthly = `{"name": %q, "type": "batch", "cron": {"schedule": "0 3 1 * *"}, "task": {"command": "true", "cpus": %v%s}}`
	for _, j := range []string{
		fmt.Sprintf(monthly, "invoices", 2, ""), fmt.Sprintf(monthly, "reports", 2, ""),
		fmt.Sprintf(monthly, "rotate", 0.1, `, "identity": [{"path": "token", "audience": "vault"}]`),
		`{"name": "db", "count": 0, "task": {"command": "true", "cpus": 0.1,
			"volume": [{"path": "data", "name": "shop_db", "backup": {"secret": "backups", "cpus": 2}}]}}`,
	} {
		s.expect("alice", "POST /v1/jobs", fmt.Sprintf(`{"secrets": %s, "jobs": [%s]}`, secrets, j), http.StatusOK, "")
	}
	says(t, s.as("alice", "job", "run", s.file("large", sleeps+";cpus = 2")), 0)
	expect := func(status, wantTasks int, wantJobs []string) {
		t.Helper()
		tasks, jobs := deniedIn(t, says(t, s.as("operator", "policy", "diff", "-o", "json", s.Site.Policies), status))
		if tasks != wantTasks || !reflect.DeepEqual(jobs, wantJobs) {
			t.Errorf("%d tasks and the jobs %v are newly denied, want %d and %v", tasks, jobs, wantTasks, wantJobs)
		}
	}
	expect(0, 0, nil)

	const small = `deny contains "at most 1 CPU" if { input.action == "run_task"; input.object.amounts.cpus > 1.5 }`
	s.addRules(small)
	expect(3, 1, []string{"db", "invoices", "large", "reports"})
	says(t, s.as("operator", "policy", "push", "--dry-run", s.Site.Policies), 0, "Stored jobs, newly denied", "job invoices", "job reports")

	t.Log("what is denied already isn't new")
	s.push("package mezzo.authz\n" + small)
	expect(0, 0, nil)
	s.addRules(small + "\n" + `deny contains "no tokens" if input.action == "issue_identity"`)
	expect(3, 0, []string{"rotate"})
	says(t, s.apply("team \"shop\" {\nmembers = [\"alice\"]\naudiences = [\"other\"]\n}", "--dry-run"), 0,
		"shop has 1 stored job that couldn't start again (rotate)")

	s.jobs.Kill()
	says(t, s.as("operator", "policy", "diff", s.Site.Policies), 4, "Stored jobs weren't audited")
}
