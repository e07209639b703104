//go:build linux

package jobs

import (
	"bufio"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// governedSite has the shipped policies. In the team shop, alice is a member, vera a viewer, ci deploys site and app/*, and haproxy is a
// balancer. bob is a member of ml.
type governedSite struct {
	*sharedSite

	jobs *cluster.Jobs
}

func startGovernedSite(t *testing.T) governedSite {
	s := governedSite{sharedSite: startSharedSite(t)}
	s.jobs = s.join("")
	says(t, s.apply(`
		team "shop" {
			members   = ["alice"]
			viewers   = ["vera"]
			deployers = { ci = ["site", "app/*"] }
			balancers = ["haproxy"]
		}
		team "ml" { members = ["bob"] }`, "--yes"), 0, "Applied")
	s.jobs.AwaitLog("msg=subscribed team=shop")
	return s
}

func loginOf(name string) cluster.Login {
	return cluster.Login{Principal: name, Secret: name + "-secret"}
}

func (s governedSite) userOf(name string) *user {
	return newUser(s.T, leader.Login{Principal: name, SecretFile: cluster.Write(s.T, s.T.TempDir(), "secret", name+"-secret")}, s.jobs)
}

// ask sends a request for the team shop.
func (s governedSite) ask(who, request, body string) cluster.Reply {
	s.T.Helper()
	method, path, _ := strings.Cut(request, " ")
	return cluster.Ask(s.T, method, s.jobs.Address, path, "application/json", []byte(body), append(loginOf(who).Header(), "Mezzo-Team", "shop")...)
}

func (s governedSite) expect(who, request, body string, status int, text string) string {
	s.T.Helper()
	r := s.ask(who, request, body)
	if r.Status != status || !strings.Contains(r.Body, text) {
		s.T.Errorf("%s: %s: got %d %s, want %d and %q", who, request, r.Status, r.Body, status, text)
	}
	return r.Body
}

// await repeats a request until it gets the given status. Use it to wait for a policy change to take effect.
func (s governedSite) await(who, request, body string, status int) {
	s.T.Helper()
	cluster.Eventually(s.T, fmt.Sprintf("%s gets status %d for %s", who, status, request), func() error {
		if r := s.ask(who, request, body); r.Status != status {
			return fmt.Errorf("got %d %s", r.Status, r.Body)
		}
		return nil
	})
}

func (s governedSite) addRules(text string) {
	cluster.Write(s.T, s.Site.Policies, "site.rego", "package mezzo.authz\n"+text)
}

// file returns a job file. In its task, a semicolon ends a line.
func (s governedSite) file(name, task string) string {
	text := fmt.Sprintf("job %q {\n task {\n%s\n}\n update {\n drain = \"0s\"\n healthy_for = \"0s\"\n }\n}", name, strings.ReplaceAll(task, ";", "\n"))
	return cluster.Write(s.T, s.T.TempDir(), "job.hcl", text)
}

// hasRecord checks that the scheduler has logged exactly one such audit record.
func (s governedSite) hasRecord(who, action, object, decision string) {
	s.T.Helper()
	line := regexp.MustCompile(fmt.Sprintf(`msg=audit principal=%s address=127\S+ action=%s object="%s" (reason=.* )?decision=%s`, who, action, object, decision))
	cluster.Eventually(s.T, "the audit log has one line like "+line.String(), func() error {
		if n := len(line.FindAllString(s.jobs.Output(), -1)); n != 1 {
			return fmt.Errorf("it has %d", n)
		}
		return nil
	})
}

// stopAuthorizer kills the master's authorizer, and keeps it from starting until the returned function is called.
func (s governedSite) stopAuthorizer() (restart func()) {
	var plugins []struct {
		Kind string
		PID  int
	}
	must(s.T, cluster.GetJSON(s.Address, "/plugins", &plugins, loginOf("operator").Header()...))
	broken := cluster.Write(s.T, s.Site.Policies, "broken.rego", "so that it can't start again")
	for _, p := range plugins {
		if p.Kind == "authorizer" {
			must(s.T, syscall.Kill(p.PID, syscall.SIGKILL))
		}
	}
	s.await("alice", "GET /v1/jobs", "", http.StatusServiceUnavailable)
	return func() {
		must(s.T, os.Remove(broken))
		s.await("alice", "GET /v1/jobs", "", http.StatusOK)
	}
}

const sleeps = `command = "exec sleep 1000"`

func TestViewersAndDeployers(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	s.runSleeper("alice", "payroll")
	s.expect("alice", "POST /v1/jobs", `{"secrets": {"key": "aHVudGVyMg=="}}`, http.StatusOK, "")

	says(t, s.as("vera", "job", "status"), 0, "payroll")
	says(t, s.as("vera", "job", "scale", "payroll", "2"), 1, "scale job payroll")
	says(t, s.as("vera", "job", "secret", "list"), 1, "list the secrets")
	says(t, s.as("vera", "job", "plan", s.file("payroll", `command = "other"`)), 1, "task.command", "denied: ", "run job payroll")
	// Planning a secret is denied too. Otherwise, a viewer could test guesses of the secret's value.
	s.expect("vera", "POST /v1/plan", `{"secrets": {"key": "aHVudGVyMg=="}}`, http.StatusForbidden, "set secret key")

	says(t, s.as("ci", "job", "plan", s.file("site", sleeps)), 0, "new job")
	says(t, s.as("ci", "job", "run", s.file("site", sleeps)), 0, "site: ")
	says(t, s.as("ci", "job", "scale", "site", "2"), 0)
	says(t, s.as("ci", "job", "restart", "site"), 0)
	if list := says(t, s.as("ci", "job", "status"), 0, "site"); strings.Contains(list, "payroll") {
		t.Errorf("the deployer sees %s", list)
	}
	says(t, s.as("ci", "job", "run", s.file("payroll", sleeps)), 1, "run job payroll")
	if plan := says(t, s.as("ci", "job", "plan", s.file("payroll", `command = "x"`)), 1, "denied: "); strings.Contains(plan, "sleep") {
		t.Errorf("the deployer sees %s", plan)
	}
	s.expect("ci", "POST /v1/jobs", `{"jobs": [{"name": "site", "task": {"command": "x"}}], "secrets": {"key": "eA=="}}`, http.StatusForbidden, "set secret key")
	hiddenLooksMissing(s)
	eventsAreFiltered(s)

	says(t, s.as("alice", "job", "plan", s.file("root", sleeps+`;user = "root"`)), 1, "the master would refuse its tasks", "root")
	says(t, s.as("alice", "job", "plan", s.file("aws", sleeps+`;identity { audience = "aws" }`)), 1, `a token for the audience "aws"`)
	says(t, s.as("alice", "job", "plan", s.file("vault", sleeps+`;identity { audience = "vault" }`)), 0)
	says(t, s.as("alice", "job", "secret", "delete", "key"), 0)
	says(t, s.as("auditor", "job", "stop", "site"), 1, "isn't a member")
	for range 15 {
		cluster.Ask(t, http.MethodGet, s.jobs.Address, "/v1/jobs", "", nil, cluster.Login{Principal: "old", Secret: "guessed"}.Header()...)
	}

	s.hasRecord("alice", "SET_SECRET", "team shop: secret key", `allowed revision=\w+`)
	s.hasRecord("alice", "DELETE_SECRET", "team shop: secret key", "allowed")
	s.hasRecord("vera", "SCALE_JOB", "team shop: job payroll to 2", `denied revision=\w+`)
	s.hasRecord("ci", "SCALE_JOB", "team shop: job site to 2", "allowed")
	s.hasRecord("ci", "RESTART_JOB", "team shop: job site", "allowed")
	s.hasRecord("ci", "STOP_JOB", "team shop: job payroll", "denied")
	s.hasRecord("auditor", "STOP_JOB", "job site", "denied")
	s.jobs.AwaitLog(`action=SIGN_IN object="login old: GET /v1/jobs"`)
	if log := s.jobs.Output(); strings.Count(log, "SIGN_IN") > 10 || regexp.MustCompile(`hunter2|aHVudGVyMg|guessed`).MatchString(log) {
		t.Errorf("the log has a secret, or too many wrong ones:\n%s", log)
	}
}

func hiddenLooksMissing(s governedSite) {
	for _, request := range [][2]string{
		{"GET /v1/jobs/NAME"},
		{"GET /v1/history/NAME"},
		{"GET /v1/endpoints/NAME"},
		{"POST /v1/promote/NAME"},
		{"POST /v1/rollback/NAME"},
		{"POST /v1/dispatch/NAME"},
		{"POST /v1/jobs", `{"stop": ["NAME"]}`},
		{"POST /v1/jobs", `{"scale": {"NAME": 2}}`},
		{"POST /v1/jobs", `{"kill": ["NAME.a-1"]}`},
		{"POST /v1/jobs", `{"expect": {"NAME": 1}}`},
	} {
		ask := func(name string) string {
			r := s.ask("ci", strings.ReplaceAll(request[0], "NAME", name), strings.ReplaceAll(request[1], "NAME", name))
			return fmt.Sprint(r.Status, " ", strings.ReplaceAll(r.Body, name, "NAME"))
		}
		if hidden, missing := ask("payroll"), ask("nothing"); hidden != missing || hidden[0] != '4' {
			s.T.Errorf("%s: a hidden job gets %s, and a missing one %s", request, hidden, missing)
		}
	}
}

// One deployment has an app that the deployer may view, and one that it may not.
func eventsAreFiltered(s governedSite) {
	r, err := http.NewRequestWithContext(s.patience(), http.MethodGet, "http://"+s.jobs.Address+"/v2/events", nil)
	must(s.T, err)
	r.SetBasicAuth("ci", "ci-secret")
	answer, err := http.DefaultClient.Do(r)
	must(s.T, err)
	defer answer.Body.Close()
	const app = `{"id": %q, "cmd": "exec sleep 1000", "cpus": 0.1, "ports": [0]}`
	s.expect("alice", "PUT /v2/apps/private/a", fmt.Sprintf(app, ""), http.StatusCreated, "")
	s.expect("alice", "PUT /v2/apps", "["+fmt.Sprintf(app, "/private/b")+","+fmt.Sprintf(app, "/app/a")+"]", http.StatusOK, "")
	var events string
	for lines := bufio.NewScanner(answer.Body); !strings.Contains(events, "deployment_success") && lines.Scan(); {
		events += lines.Text() + "\n"
	}
	if strings.Contains(events, "private") || !strings.Contains(events, "/app/a") || !strings.Contains(events, "deployment_success") {
		s.T.Errorf("the deployer gets these events:\n%s", events)
	}
	// Ports 10000 to 10002 are taken, two of them by apps that the deployer can't see.
	s.expect("ci", "POST /v2/apps", fmt.Sprintf(app, "/app/b"), http.StatusCreated, `"port":10003`)
	for _, path := range []string{"apps", "groups", "tasks", "deployments", "queue"} {
		if list := s.expect("ci", "GET /v2/"+path, "", http.StatusOK, ""); strings.Contains(list, "private") {
			s.T.Errorf("the deployer sees %s", list)
		}
	}
	s.expect("ci", "DELETE /v2/apps/private/a", "", http.StatusNotFound, "does not exist")
}

func TestSiteRulesForJobs(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	s.expect("alice", "PUT /v2/apps/shop", `{"cmd": "exec sleep 1000", "cpus": 0.1, "labels": {"env": "prod"}}`, http.StatusCreated, "")
	s.runSleeper("alice", "other")
	s.addRules(`
		allow if {
			input.subject.principal == "auditor"
			input.action in {"view_job", "scale_job"}
			input.object.team == "shop"
		}
		deny contains "ask before you change prod" if {
			input.subject.principal == "alice"
			input.action == "run_job"
			input.object.labels.env == "prod"
		}
		deny contains "no privileges" if {
			input.action == "run_job"
			"privileged" in input.object.task.privileges
		}
		deny contains "at most 3" if {
			input.action == "scale_job"
			input.object.count > 3
		}`)
	s.await("auditor", "GET /v1/jobs", "", http.StatusOK)

	// The auditor isn't in any team. The rule makes only one team visible, so the auditor doesn't have to name that team.
	says(t, s.as("auditor", "job", "scale", "other", "2"), 0)
	says(t, s.as("auditor", "job", "scale", "other", "4"), 1, "at most 3")
	says(t, s.as("auditor", "job", "status", "--team", "ml"), 1, "isn't a member")
	s.expect("auditor", "PATCH /v2/apps/shop?force=true", `{"instances": 3}`, http.StatusOK, "")
	s.expect("auditor", "PATCH /v2/apps/shop?force=true", `{"instances": 3}`, http.StatusOK, "")
	s.expect("auditor", "PATCH /v2/apps/shop?force=true", `{"instances": 2, "cmd": "smuggled"}`, http.StatusForbidden, "")
	s.expect("auditor", "POST /v1/jobs", `{"jobs": [{"name": "other", "count": 1, "task": {"command": "smuggled"}}]}`, http.StatusForbidden, "")

	s.expect("alice", "PATCH /v2/apps/shop?force=true", `{"cmd": "new"}`, http.StatusForbidden, "ask before")
	s.expect("alice", "PATCH /v2/apps/shop?force=true", `{"cmd": "new", "labels": {"env": "test"}}`, http.StatusForbidden, "ask before")
	says(t, s.as("alice", "job", "run", s.file("x", `image = "x";docker_parameters = ["privileged=true"]`)), 1, "no privileges")

	withoutTheMarker(s)

	crash := runCrasher(s)
	restart := s.stopAuthorizer()
	crash()
	s.expect("alice", "POST /v1/jobs", `{"stop": ["other"]}`, http.StatusServiceUnavailable, "policies")
	s.expect("haproxy", "GET /v1/endpoints/other?wait=1ms", "", http.StatusOK, "other.")
	s.expect("bob", "GET /v1/endpoints/other?wait=1ms", "", http.StatusForbidden, "")
	restart()
	s.userOf("alice").await("crasher", "the repair", func(j api.Status) bool { return j.LastFailure != nil && j.Serving == 1 })
	s.Master.End(syscall.SIGTERM)
	s.await("alice", "GET /v1/jobs", "", http.StatusServiceUnavailable)
	s.expect("haproxy", "GET /v1/endpoints/other?wait=1ms", "", http.StatusOK, "other.")
	s.Master.Start()
	says(t, s.as("operator", "wait"), 0)
}

// runCrasher runs a job whose first instance fails when the returned function is called.
func runCrasher(s governedSite) (crash func()) {
	dir, err := os.MkdirTemp("", "crasher-")
	must(s.T, err)
	s.T.Cleanup(func() { os.RemoveAll(dir) })
	must(s.T, os.Chmod(dir, 0o755))
	script := cluster.Write(s.T, dir, "run", fmt.Sprintf("[ -e %s/crash ] && exec sleep 1000\nuntil [ -e %[1]s/crash ]; do sleep 0.1; done\nexit 1\n", dir))
	must(s.T, os.Chmod(script, 0o644))
	says(s.T, s.as("alice", "job", "run", s.file("crasher", fmt.Sprintf(`command = "exec sh %s"`, script))), 0)
	return func() {
		cluster.Write(s.T, dir, "crash", "")
		s.jobs.AwaitLog("task=crasher.")
	}
}

// Policies that were written before job actions existed either allow all job actions or deny them all. With such
// policies, a team's members keep their rights, and nobody gains any.
func withoutTheMarker(s governedSite) {
	must(s.T, os.Remove(filepath.Join(s.Site.Policies, "jobs.rego")))
	s.addRules(`
		allow if input.subject.principal in {"auditor", "vera", "ci"}
		deny contains "stays" if input.action == "stop_job"`)
	s.await("alice", "POST /v1/plan", `{"stop": ["other"]}`, http.StatusForbidden)
	s.await("auditor", "GET /v1/jobs", "", http.StatusForbidden)
	says(s.T, s.as("alice", "job", "stop", "other"), 1, "stays")
	says(s.T, s.as("alice", "job", "scale", "other", "1"), 0)
	for _, who := range []string{"auditor", "vera", "ci"} {
		s.expect(who, "POST /v1/jobs", `{"jobs": [{"name": "new", "task": {"command": "x"}}]}`, http.StatusForbidden, "")
		s.expect(who, "GET /v1/backup", "", http.StatusForbidden, "")
	}
}
