//go:build linux

package jobs

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// history returns the releases of app/.
func (u *user) history() (h api.History) {
	u.t.Helper()
	r := u.mezzo("job", "history", "app/", "-o", "json")
	says(u.t, r, 0)
	must(u.t, json.Unmarshal([]byte(r.Stdout), &h))
	return h
}

// wantRelease checks that a release is current, and that the named services run exactly these values of RELEASE.
func (u *user) wantRelease(number int, services ...string) {
	u.t.Helper()
	if h := u.history(); h.Current != number {
		u.t.Fatalf("release %d is current, want %d; the last one is %+v", h.Current, number, h.Releases[len(h.Releases)-1])
	}
	var all []api.Status
	must(u.t, u.client.Get(u.t.Context(), "/v1/jobs", &all))
	var running []string
	for _, s := range slices.DeleteFunc(all, func(s api.Status) bool { return s.Type == job.Batch || s.Serving == 0 }) {
		var versions []api.Revision
		must(u.t, u.client.Get(u.t.Context(), "/v1/history/"+s.Name, &versions))
		for _, i := range u.serving(s.Name, s.Count).Instances {
			v := versions[slices.IndexFunc(versions, func(v api.Revision) bool { return v.Number == i.Version })]
			running = append(running, s.Name+"="+v.Spec.Task.Env["RELEASE"])
		}
	}
	if running = slices.Compact(running); !slices.Equal(running, services) {
		u.t.Fatalf("the services run %v, want %v", running, services)
	}
}

func TestRollbackOfAGroup(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	alice := s.userOf("alice")
	s.Script(t, t.TempDir(), "echo alice-secret >login; echo hunter2 | mezzo --principal alice --secret-file login job secret set password")
	says(t, s.as("ci", "job", "run", releases(t, "app/web=1", "app/db=1")), 0)
	says(t, s.as("ci", "job", "rollback", "app/"), 1, "earlier good release")
	says(t, s.as("ci", "job", "run", releases(t, "app/web=1", "app/db=2")), 0)
	says(t, s.as("ci", "job", "run", releases(t, "app/web=2", "app/db=2", "app/new=1")), 0)
	says(t, s.as("vera", "job", "rollback", "app/"), 1, "don't let vera")
	says(t, s.as("bob", "job", "history", "app/"), 1)
	says(t, s.as("alice", "job", "rollback", "app/"), 0, "a rollback to release 2")
	alice.wantRelease(4, "app/db=2", "app/web=1")
	says(t, s.as("alice", "job", "rollback", "app/"), 0)
	alice.wantRelease(5, "app/db=1", "app/web=1")
	says(t, s.as("ci", "job", "rollback", "app/", "3"), 0)
	alice.wantRelease(6, "app/db=2", "app/new=1", "app/web=2")
	says(t, s.as("ci", "job", "rollback", "app/", "1"), 0, "keeps running: app/new")
	alice.wantRelease(7, "app/db=1", "app/new=1", "app/web=1")

	says(t, s.as("ci", "job", "rollback", "app"), 1, "write app/")
	says(t, s.as("ci", "job", "rollback", "app/", "seven"), 1, "must be a number")
	says(t, s.as("ci", "job", "rollback", "app/", "70"), 1, "not found")
	s.addRules(`deny contains "the database is frozen" if { input.action == "run_job"; input.object.name == "app/db" }`)
	s.await("alice", "POST /v1/rollback/app/db?version=99", "", http.StatusForbidden)
	says(t, s.as("alice", "job", "rollback", "app/", "2"), 1, "the database is frozen")
	says(t, s.as("alice", "job", "stop", "--purge", "app/new"), 0)
	says(t, s.as("alice", "job", "rollback", "app/", "3"), 1, "app/new, which was purged")
	alice.wantRelease(7, "app/db=1", "app/web=1")
}

// migratingProject is a project in a Git repository. Its migration logs its start and end, and lasts while the file "hold" exists.
// web fails in the release "bad".
const migratingProject = `
variable "release" {}

job "app/migrate" {
  type = "batch"
  task { command = "cd DIR; echo begin ${var.release} >>log; while [ -e hold ]; do sleep 0.1; done; echo end ${var.release} >>log" }
}

job "app/worker" {
  after = ["app/migrate"]
  task {
    command = "exec sleep 1000"
    env     = { RELEASE = var.release }
  }
  update { healthy_for = "0s" }
}

job "app/web" {
  after = ["app/worker"]
  task {
    command = "test $RELEASE != bad && exec sleep 1000"
    env     = { RELEASE = var.release }
  }
  update {
    healthy_for  = "3s"
    max_failures = 1
  }
}`

func TestReleasesOutliveTheirClientsAndTheLeader(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{NoAuthorizer: true})
	c.Start()
	all := startGroup(c, 3, rootTeam)
	u, dir := newUser(t, leader.Login{}, all...), t.TempDir()
	file := cluster.Write(t, dir, "app.hcl", strings.ReplaceAll(migratingProject, "DIR", dir))
	commit := c.Script(t, dir, "git init -q; git add .; git -c user.name=ci -c user.email=ci@example.com commit -qm one; git rev-parse HEAD")
	run := func(release string) []string { return []string{"job", "run", file, "--set", "release=" + release} }
	u.leader()
	says(t, u.mezzo(run("one")...), 0, "release 1: deployed")
	if got := u.history().Releases[0].Commit; got != strings.TrimSpace(commit) {
		t.Errorf("the release has the commit %q, want %q", got, commit)
	}

	t.Log("two releases wait for a migration, and the leader dies")
	hold := cluster.Write(t, dir, "hold", "")
	bad := u.inBackground(run("bad")...)
	u.await("app/migrate", "the migration runs", func(s api.Status) bool { return s.Number == 2 && s.Serving == 1 })
	says(t, c.Mezzo("job", "exec-once", u.flags[0], "app/worker", "--", "sh", "-c", "test $RELEASE = one"), 0)
	skipped := u.inBackground(run("three")...)
	skipped.await("release 3: waiting for the migration app/migrate")
	says(t, u.mezzo(append(run("four"), "--detach")...), 0, "release 4: accepted")
	wantExit(t, skipped, 1)
	all[u.leader()].Kill()
	must(t, os.Remove(hold))
	wantExit(t, bad, 1)
	cluster.Within(t, 2*cluster.Timeout, "the last release ends", func() error {
		if r := u.history().Releases.Get(4); r.Ended.IsZero() {
			return fmt.Errorf("it's %+v", r)
		}
		return nil
	})
	u.wantRelease(4, "app/web=four", "app/worker=four")

	says(t, u.mezzo(run("bad")...), 1, "went back to release 4", "weren't undone: app/migrate", "mezzo logs app_web")
	u.wantRelease(4, "app/web=four", "app/worker=four")
	log, err := os.ReadFile(filepath.Join(dir, "log"))
	must(t, err)
	want := strings.Fields("begin one end one begin bad end bad begin four end four begin bad end bad")
	if !slices.Equal(strings.Fields(string(log)), want) {
		t.Errorf("the migrations have logged %q, want %q", log, want)
	}
}

func wantExit(t *testing.T, b *background, code int) {
	t.Helper()
	cluster.Within(t, 2*cluster.Timeout, "the command ends", func() error {
		select {
		case err := <-b.done:
			if exit, _ := errors.AsType[*exec.ExitError](err); exit == nil || exit.ExitCode() != code {
				t.Fatalf("got %v, want the exit code %d", err, code)
			}
			return nil
		default:
			return errors.New("it goes on")
		}
	})
}
