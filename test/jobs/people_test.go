//go:build linux

package jobs

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// awaitLog waits until the given user sees text in the log of one of the job's tasks. It returns that task's ID.
func (s *sharedSite) awaitLog(who, job, text string) (task string) {
	s.T.Helper()
	cluster.Eventually(s.T, who+" reads the log of "+job, func() error {
		tasks := s.tasks(who)
		at := slices.IndexFunc(tasks, func(id string) bool { return strings.HasPrefix(id, job+".") })
		if at < 0 {
			return fmt.Errorf("the tasks are %v", tasks)
		}
		task = tasks[at]
		if r := s.as(who, "logs", task); !strings.Contains(r.Stdout, text) {
			return fmt.Errorf("%s\nthe task's stderr: %s", r, s.as(who, "logs", "--file", "stderr", task).Stdout)
		}
		return nil
	})
	return task
}

func TestWhatATeamsPeopleMayDo(t *testing.T) {
	t.Parallel()
	s := startSharedSite(t)
	s.join("")
	says(t, s.apply(`team "shop" {
		owners    = ["old"]
		members   = ["alice"]
		viewers   = ["bob"]
		deployers = { ci = ["site*"] }
	}`, "--yes"), 0, `deployers = { "ci" = ["site*"] }`)
	says(t, s.apply(says(t, s.as("operator", "team", "export"), 0)), 0, "Nothing changes")
	s.Script(t, t.TempDir(), "echo alice-secret >login; echo hunter2 | mezzo --principal alice --secret-file login job secret set password")
	job := func(name string) string {
		return cluster.Write(t, t.TempDir(), "job.hcl", fmt.Sprintf(`job %q {
			task {
				command = "echo I am $(id -un); exec sleep 1000"
				secret "password" { file = "password" }
			}
			update { healthy_for = "0s" }
		}`, name))
	}

	// A deployer can run its own job and watch the deployment finish, but can do little else.
	says(t, s.as("ci", "job", "run", job("site")), 0)
	says(t, s.as("ci", "job", "run", job("payroll")), 1, "don't let ci")
	says(t, s.as("ci", "job", "stop", "site"), 1, "don't let ci")

	task := s.awaitLog("alice", "site", "I am nobody")
	says(t, s.as("alice", "exec", task, "--", "sh", "-c", "id -un; cat password"), 0, "nobody\nhunter2")
	says(t, s.as("alice", "exec", "--user", "root", task, "--", "true"), 125, "only administrators as root")
	says(t, s.as("alice", "kill", task), 1, "not allowed", "one of the owners in teams.hcl")
	for _, command := range [][]string{
		{"logs", "--file", "password", task}, {"logs", "-f", "--file", "password", "site"}, {"cp", "site:password", t.TempDir()},
	} {
		says(t, s.as("ci", command...), 1, "you don't have the right to see its tasks", "teams.hcl")
	}
	says(t, s.as("ci", "ps"), 0, "that you may see")
	says(t, s.as("ci", "exec", task, "--", "true"), 125, "or you may not see it")

	s.awaitLog("bob", "site", "I am nobody")
	says(t, s.as("bob", "job", "status"), 0, "site")
	says(t, s.as("bob", "exec", task, "--", "true"), 125, "only a team's members may run commands")
	says(t, s.as("bob", "job", "scale", "site", "2"), 1, "don't let bob")
	for _, command := range [][]string{{"logs", "--file", "password", task}, {"inspect", task}} {
		if out := says(t, s.as("bob", command...), 0); strings.Contains(out, "hunter2") {
			t.Errorf("a viewer sees the secret: %s", out)
		}
	}
	if out := says(t, s.as("bob", "job", "secret", "list"), 1, "may not list the secrets"); strings.Contains(out, "password") {
		t.Errorf("a viewer sees the secret's name: %s", out)
	}

	says(t, s.as("old", "kill", task), 0)
}
