//go:build linux

package jobs

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func TestDeployersSecrets(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	body := func(name, value string) string {
		return string(ok(json.Marshal(job.Submission{Secrets: map[string][]byte{name: []byte(value)}}))(t))
	}
	set := func(who, name, value string, status int, text string) {
		t.Helper()
		s.expect(who, "POST /v1/jobs", body(name, value), status, text)
	}
	user := func(name string) string { return s.file(name, sleeps+`;secret "key" { env = "KEY" }`) }

	set("vera", "key", "a", http.StatusForbidden, "")
	set("ci", "key", "a", http.StatusOK, "")
	set("ci", "key", "b", http.StatusOK, "")
	says(t, s.as("ci", "job", "run", user("site")), 0)
	says(t, s.as("alice", "job", "run", user("payroll")), 1, "the deployer ci has set its secret")
	set("alice", "key", "c", http.StatusOK, "")
	set("ci", "key", "d", http.StatusOK, `"site"`)

	set("alice", "key", "e", http.StatusOK, "")
	says(t, s.as("alice", "job", "run", user("payroll")), 0)
	says(t, s.as("alice", "job", "stop", "payroll"), 0)
	set("ci", "key", "f", http.StatusForbidden, "every job that uses the secret")

	set("alice", "unused", "a", http.StatusOK, "")
	set("ci", "unused", "b", http.StatusForbidden, "")
	set("ci", "unused", "", http.StatusForbidden, "")
	set("ci", "own", "a", http.StatusOK, "")
	set("ci", "own", "", http.StatusOK, "")

	s.addRules(`deny contains "only members" if { input.action == "change_secret"; not input.object.membership }`)
	s.await("ci", "POST /v1/jobs", body("own", "b"), http.StatusForbidden)
	set("alice", "own", "c", http.StatusOK, "")
}

func TestDeployersOutput(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	const prints = `command = "echo private >file && echo out && exec sleep 1000"`
	says(t, s.as("ci", "job", "run", s.file("app/plain", prints)), 0)
	withSidecar := cluster.Write(t, t.TempDir(), "job.hcl", `job "app/pair" {
		task "main" { `+prints+` }
		task "helper" {
			lifecycle = "sidecar"
			command   = "exec sleep 1000"
		}
	}`)
	says(t, s.as("ci", "job", "run", withSidecar), 0)
	says(t, s.as("alice", "job", "run", s.file("app/others", prints+`;labels = { "mezzo.author" = "ci" }`)), 0)

	for _, name := range []string{"app/plain", "app/pair"} {
		cluster.Eventually(t, "ci reads the output of "+name, func() error {
			if r := s.as("ci", "logs", "--both", name); r.Stdout != "out\n" {
				return fmt.Errorf("got %s", r)
			}
			return nil
		})
		says(t, s.as("ci", "logs", "--file", "file", name), 1, "only the output")
		says(t, s.as("ci", "exec", name, "--", "true"), 125)
	}
	says(t, s.as("ci", "logs", "app/others"), 1, "only the output")
	for who, want := range map[string]int{"ci": 2, "vera": 3} {
		if found := says(t, s.as(who, "logs", "app/", "--grep", "out"), 0); strings.Count(found, "| out\n") != want {
			t.Errorf("%s has found %q, want the lines of %d jobs", who, found, want)
		}
	}

	s.addRules(`deny contains "no logs" if input.action == "access_sandbox"`)
	cluster.Eventually(t, "the site's rule applies", func() error {
		if r := s.as("ci", "logs", "app/plain"); r.Stdout != "" || !strings.Contains(r.Stderr, "you don't have the right") {
			return fmt.Errorf("got %s", r)
		}
		return nil
	})
}
