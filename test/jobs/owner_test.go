//go:build linux

package jobs

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// start submits a job whose body has semicolons for line breaks, and doesn't wait for the job.
func (s *sharedSite) start(who, name, body string, flags ...string) cluster.Result {
	text := fmt.Sprintf("job %q {\n%s\n}", name, strings.ReplaceAll(body, ";", "\n"))
	return s.as(who, append([]string{"job", "run", "--detach", cluster.Write(s.T, s.T.TempDir(), "job.hcl", text)}, flags...)...)
}

// sleepingRun is the body of a batch job that prints its user, and doesn't end. settings go into its task.
func sleepingRun(settings string) string {
	return `type = "batch";task {;command = "echo I am $(id -un) && exec sleep 1000";kill_timeout = "1s";` + settings + ";}"
}

// wantOwners checks a list of jobs, each as "JOB OWNER".
func (s *sharedSite) wantOwners(who string, flags []string, want ...string) {
	s.T.Helper()
	var all []api.Status
	must(s.T, json.Unmarshal([]byte(says(s.T, s.as(who, append([]string{"job", "status", "-o", "json"}, flags...)...), 0)), &all))
	var got []string
	for _, status := range all {
		got = append(got, status.Name+" "+status.Owner)
	}
	if !slices.Equal(got, want) {
		s.T.Fatalf("%s with %q: got %q, want %q", who, flags, got, want)
	}
}

// awaitSays repeats a command until it exits with the given status and prints the text. Use it to wait for a team change to spread.
func (s *sharedSite) awaitSays(command func() cluster.Result, status int, text string) {
	s.T.Helper()
	cluster.Eventually(s.T, text, func() error {
		if r := command(); r.Status != status || !strings.Contains(r.Stdout+r.Stderr, text) {
			return fmt.Errorf("%s", r)
		}
		return nil
	})
}

func TestJobsHaveOwners(t *testing.T) {
	t.Parallel()
	s := startSharedSite(t)
	s.join("")
	says(t, s.apply("team \"lab\" {\nmembers = [\"alice\", \"bob\"]\ndeployers = { ci = [\"*\"] }\n}", "--yes"), 0)
	setSecret := func(value string) {
		s.Script(t, t.TempDir(), "echo bob-secret >login; echo "+value+" | mezzo --principal bob --secret-file login job secret set --detach key")
	}
	setSecret("old")
	says(t, s.start("alice", "train", sleepingRun(`secret "key" { env = "KEY" };labels = { "mezzo.owner" = "bob" }`)), 0)
	says(t, s.start("bob", "large", sleepingRun("cpus = 100")), 0)
	task := s.awaitLog("bob", "train", "I am")

	setSecret("new") // bob is now the author of the latest version of train
	s.wantOwners("bob", nil, "large bob", "train alice")
	s.wantOwners("bob", []string{"--mine"}, "large bob")
	s.wantOwners("bob", []string{"--owner", "alice"}, "train alice")
	says(t, s.as("bob", "job", "status"), 0, "OWNER", "alice")
	says(t, s.as("bob", "job", "status", "train"), 0, "Started by alice")
	says(t, s.as("alice", "queue"), 0, "large", "bob")
	says(t, s.as("bob", "queue", "--mine"), 0, "large")
	says(t, s.as("alice", "queue", "--mine"), 0, "Nothing")
	says(t, s.as("alice", "ps", "--mine", "-o", "wide"), 0, task, "alice")
	says(t, s.as("bob", "ps", "--mine"), 0, "No tasks")

	says(t, s.start("bob", "train", sleepingRun("")), 1, "alice has started job train", "--force")
	if tasks := s.tasks("alice"); !slices.Equal(tasks, []string{task}) {
		t.Fatalf("the tasks are %v, want only %s", tasks, task)
	}
	says(t, s.start("bob", "train", sleepingRun(""), "--force"), 0, "warning: alice has started")
	if r := s.start("bob", "train", sleepingRun("mem = 70")); r.Status != 0 || r.Stderr != "" {
		t.Errorf("replacing one's own run: %s", r)
	}
	says(t, s.start("ci", "train", sleepingRun("")), 0, "warning: bob has started")
	says(t, s.start("bob", "train", sleepingRun("")), 0) // resubmitting the same job replaces nothing
	says(t, s.as("alice", "job", "stop", "train"), 0, "warning: ci has started")
	says(t, s.start("bob", "train", sleepingRun("")), 0)

	says(t, s.start("alice", "shop/load", sleepingRun("")), 0)
	says(t, s.start("bob", "shop/load", sleepingRun("mem = 70")), 0, "warning: alice has started")
	const daily = `;cron { schedule = "@daily" }`
	says(t, s.start("alice", "report", sleepingRun("")+daily), 0)
	says(t, s.as("alice", "job", "restart", "--detach", "report"), 0)
	says(t, s.start("bob", "report", sleepingRun("mem = 70")+daily), 0, "warning: alice has started")
	says(t, s.start("alice", "web", `task { command = "exec sleep 1000" }`), 0)
	if r := s.start("bob", "web", `task { command = "exec sleep 2000" }`); r.Status != 0 || r.Stderr != "" {
		t.Errorf("updating a service: %s", r)
	}
}

const (
	homeOfAlice = "lab_workspace-of-alice"
	mountHome   = `volume "home" {;name = "` + homeOfAlice + `";size = "16MiB";}`
	notYours    = "only alice and the team's owners"
)

func TestPersonalJobs(t *testing.T) {
	t.Parallel()
	s := startSharedSiteWith(t, cluster.Site{Isolators: func(c *cluster.Cluster) string { return c.Plugin("volume", "local", "") }})
	s.join("")
	setMembers := func(list string) cluster.Result {
		return s.apply("team \"lab\" {\nowners = [\"old\"]\nviewers = [\"vera\"]\nmembers = "+list+"\n}", "--yes")
	}
	says(t, setMembers(`["alice", "bob"]`), 0)

	// The names are reserved before their first use.
	says(t, s.start("bob", "workspace-of-alice", sleepingRun("")), 1, "reserved for the workspace of alice")
	says(t, s.start("bob", "thief", sleepingRun(mountHome)), 1, notYours)

	says(t, s.start("alice", "workspace-of-alice", sleepingRun(mountHome+`;labels = { "mezzo.person" = "bob" }`)), 0)
	task := s.awaitLog("alice", "workspace-of-alice", "I am nobody")
	says(t, s.as("alice", "exec", task, "--", "sh", "-c", "echo diary >home/notes"), 0)
	says(t, s.as("old", "exec", task, "--", "cat", "home/notes"), 0, "diary")
	says(t, s.as("alice", "job", "exec-once", "workspace-of-alice", "--", "cat", "home/notes"), 0, "diary")
	says(t, s.as("bob", "job", "status", "workspace-of-alice"), 0, "Personal job of alice")
	teammatesStayOut(t, s, task)
	says(t, s.start("old", "workspace-of-alice", sleepingRun("")), 1, "until it's purged")

	// A person who leaves loses access, but no data. An owner cleans up.
	says(t, setMembers(`["bob"]`), 0, "alice leaves team lab", "--owner alice")
	s.awaitSays(func() cluster.Result { return s.as("alice", "job", "stop", "--team", "lab", "workspace-of-alice") }, 1, "isn't a member")
	says(t, s.as("alice", "exec", task, "--", "true"), 125)
	says(t, s.as("bob", "exec", task, "--", "true"), 125, "the task is personal")
	says(t, s.as("old", "exec", task, "--", "cat", "home/notes"), 0, "diary")
	says(t, s.as("old", "job", "restart", "--detach", "workspace-of-alice"), 0)
	s.wantOwners("old", []string{"--owner", "alice"}, "workspace-of-alice alice")
	says(t, s.as("old", "job", "stop", "--purge", "workspace-of-alice"), 0)
	teammatesLeaveTheHomeAlone(t, s)
	says(t, s.as("bob", "logs", task), 1)
	archive := filepath.Join(t.TempDir(), "home.tar")
	says(t, s.as("old", "job", "volume", "export", homeOfAlice, archive), 0)
	s.Script(t, t.TempDir(), "tar xf "+archive+" && grep diary notes")
	says(t, s.as("old", "job", "volume", "delete", "--yes", homeOfAlice), 0)

	// An earlier release's policies can't keep a job private, so workspaces are refused.
	must(t, os.Remove(filepath.Join(s.Site.Policies, "personal.rego")))
	s.awaitSays(func() cluster.Result { return s.start("bob", "workspace-of-bob", sleepingRun("")) }, 1, "personal.rego")
	says(t, s.start("operator", "workspace-of-operator", sleepingRun(""), "--team", "lab"), 1, "personal.rego")
	says(t, s.start("bob", "ordinary", sleepingRun("")), 0)
}

func teammatesStayOut(t *testing.T, s *sharedSite, task string) {
	const name = "workspace-of-alice"
	for _, command := range [][]string{
		{"exec", task, "--", "true"}, {"cp", task + ":home/notes", t.TempDir()}, {"forward", task, "8888"}, {"attach", task},
		{"logs", task}, {"logs", "--file", "home/notes", task},
	} {
		if r := s.as("bob", command...); r.Status == 0 || !strings.Contains(r.Stderr, "the task is personal") {
			t.Errorf("%q: %s", command, r)
		}
	}
	says(t, s.as("vera", "logs", task), 1, "the task is personal")
	says(t, s.as("alice", "logs", name, "--grep", "I am"), 0, "| I am nobody")
	says(t, s.as("bob", "logs", name, "--grep", "I am"), 1, "no agent has output")
	for _, command := range [][]string{
		{"stop", name}, {"stop", "--purge", name}, {"restart", name}, {"scale", name, "2"}, {"rollback", name, "1"},
	} {
		says(t, s.as("bob", append([]string{"job"}, command...)...), 1, notYours)
	}
	says(t, s.as("bob", "job", "exec-once", name, "--", "true"), 125, notYours)
	says(t, s.start("bob", name, sleepingRun(""), "--force"), 1, notYours)
	says(t, s.start("bob", "thief", `task {;image = "any";docker_parameters = ["volume=`+homeOfAlice+`:/home"];}`), 1, notYours)
	says(t, s.start("bob", "fake", `task {;image = "any";docker_parameters = ["label=mezzo.person=alice"];}`), 1, "only the scheduler sets")
	teammatesLeaveTheHomeAlone(t, s)
}

func teammatesLeaveTheHomeAlone(t *testing.T, s *sharedSite) {
	says(t, s.start("bob", "thief", sleepingRun(mountHome)), 1, notYours)
	says(t, s.as("bob", "job", "abandon", "workspace-of-alice", "agent0"), 1)
	for _, command := range [][]string{
		{"volume", "export", homeOfAlice, filepath.Join(t.TempDir(), "home.tar")}, {"volume", "backup", homeOfAlice},
		{"volume", "move", homeOfAlice, "--to", "agent0"}, {"volume", "delete", "--yes", homeOfAlice},
	} {
		if r := s.as("bob", append([]string{"job"}, command...)...); r.Status != 1 || !strings.Contains(r.Stderr, notYours) {
			t.Errorf("%q: %s", command, r)
		}
	}
}

// The people in this test are called daemon and bin, because every Linux machine has these accounts.
func TestTasksRunAsTheirPerson(t *testing.T) {
	t.Parallel()
	s := startSharedSite(t)
	scheduler := s.join("")
	const block = "team \"lab\" {\nmembers = [\"daemon\", \"bin\", \"bob\"]\nusers = [\"daemon\", \"bin\"]\npersonal_users = %t\n}"
	const parameter = `;parameter "N" { default = "1" }`
	says(t, s.apply(fmt.Sprintf(block, false), "--yes"), 0)
	says(t, s.start("bin", "early", sleepingRun(`user = "daemon"`)), 0)
	says(t, s.start("bin", "early-template", sleepingRun(`user = "daemon"`)+parameter), 0)
	early := s.awaitLog("bin", "early", "I am daemon")

	says(t, s.apply(fmt.Sprintf(block, true), "--yes"), 0, "bob can't run jobs", "keep their users")
	s.awaitSays(func() cluster.Result { return s.as("bin", "job", "restart", "--detach", "early-template") }, 1, "can only run as bin")
	says(t, s.as("bin", "job", "dispatch", "--detach", "early-template"), 1, "run the job's file again")
	says(t, s.as("bin", "job", "rollback", "--detach", "early", "1"), 1, "run the job's file again")
	s.awaitSays(func() cluster.Result { return s.as("bin", "exec", early, "--", "true") }, 125, "runs as another person")

	says(t, s.start("bob", "of-bob", sleepingRun("")), 1, "bob isn't among its users")
	says(t, s.start("bin", "other", sleepingRun(`user = "daemon"`)), 1, "can only run as bin")
	says(t, s.start("bin", "other", `task {;image = "any";docker_parameters = ["user=daemon"];}`), 1, "can only run as bin")
	const withSidecar = `task "main" { command = "echo I am $(id -un) && exec sleep 1000" };` +
		`task "side" {;lifecycle = "sidecar";command = "exec sleep 1000";%s;}`
	says(t, s.start("bin", "other", fmt.Sprintf(withSidecar, `user = "daemon"`)), 1, "can only run as bin")

	says(t, s.start("bin", "of-bin", sleepingRun("")), 0)
	task := s.awaitLog("bin", "of-bin", "I am bin")
	says(t, s.as("bin", "exec", task, "--", "id", "-un"), 0, "bin")
	says(t, s.as("bin", "exec", "--user", "daemon", task, "--", "true"), 125)
	says(t, s.as("daemon", "exec", task, "--", "true"), 125, "the task is personal")

	says(t, s.start("daemon", "pair", fmt.Sprintf(withSidecar, "")), 0)
	s.awaitSays(func() cluster.Result { return s.as("daemon", "exec", "pair/side", "--", "id", "-un") }, 0, "daemon")
	says(t, s.as("bin", "exec", "pair/side", "--", "true"), 125, "the task is personal")
	says(t, s.as("bin", "logs", "pair"), 1, "the task is personal")

	says(t, s.start("daemon", "template", sleepingRun("")+parameter), 0)
	says(t, s.as("bin", "job", "dispatch", "--detach", "template"), 1, "only daemon and the team's owners")
	says(t, s.as("daemon", "job", "dispatch", "--detach", "template"), 0)

	// The API ignores the Person field if a client sets it.
	bin := newUser(t, leader.Login{Principal: "bin", SecretFile: cluster.Write(t, t.TempDir(), "login", "bin-secret")}, scheduler)
	forged := job.Spec{Name: "forged", Person: "daemon", Task: job.Task{Command: "exec sleep 1000"}}
	must(t, bin.client.Post(t.Context(), "/v1/jobs", job.Submission{Jobs: []job.Spec{forged}}, &job.Receipt{}))
	says(t, s.as("bin", "job", "status", "forged"), 0, "Personal job of bin")
}
