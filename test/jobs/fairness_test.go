//go:build linux

package jobs

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// startLab starts a cluster with a team named "lab". Its members are alice and bob, and its owner is vera. The settings
// are added to the team's block.
func startLab(t *testing.T, settings string) governedSite {
	s := governedSite{sharedSite: startSharedSiteWith(t, cluster.Site{Allocator: "config { record_usage = true }"})}
	s.jobs = s.join("")
	s.setLab(settings)
	s.jobs.AwaitLog("msg=subscribed team=lab")
	return s
}

func (s governedSite) setLab(settings string) {
	s.T.Helper()
	says(s.T, s.apply("team \"lab\" {\nmembers = [\"alice\", \"bob\"]\nowners = [\"vera\"]\n"+settings+"\n}", "--yes"), 0, "Applied")
}

// batchText returns a batch job that sleeps.
func batchText(name string, cpus float64, more string) string {
	return fmt.Sprintf("job %q {\ntype = \"batch\"\n%s\ntask {\ncommand = \"exec sleep 1000\"\ncpus = %v\n}\n}\n", name, more, cpus)
}

func TestPeopleOfATeamTakeFairTurns(t *testing.T) {
	t.Parallel()
	s := startLab(t, "quota { limit = { cpus = 1 } }")
	var backlog strings.Builder
	for n := range 500 {
		backlog.WriteString(batchText(fmt.Sprintf("a%03d", n), 0.5, ""))
	}
	s.submit("alice", backlog.String())
	s.awaitTasks("alice", "a000", 1)
	s.awaitTasks("alice", "a001", 1)
	s.submit("bob", batchText("b", 0.5, ""))
	s.userOf("bob").await("b", "it's first in the queue", func(status api.Status) bool { return status.Position == 1 })
	says(t, s.as("alice", "job", "stop", "a000"), 0)
	s.awaitTasks("bob", "b", 1)
}

func TestLimitsOfATeamsPeople(t *testing.T) {
	t.Parallel()
	s := startLab(t, "max_priority = 5\nperson_limit = { cpus = 0.5 }")
	urgent := cluster.Write(t, t.TempDir(), "job.hcl", batchText("urgent", 0.1, "priority = 6"))
	t.Log(says(t, s.as("alice", "job", "plan", urgent), 1, "max_priority = 5"))
	says(t, s.as("alice", "job", "run", "--detach", urgent), 1, "its priority is 6, and only the team's owners may go above max_priority = 5")
	says(t, s.as("vera", "job", "run", "--detach", urgent), 0)
	s.submit("alice", batchText("sweep", 0.25, "priority = 5\ncount = 9\nmax_parallel = 9")+batchText("huge", 1, ""))
	s.submit("bob", batchText("other", 0.5, ""))
	s.awaitTasks("bob", "other", 1)
	s.awaitOutput("alice", "waiting for other instances of alice to end, because the team's person_limit is 0.5 cpus", "queue")
	t.Log(says(t, s.as("alice", "queue"), 0, "can never start: it needs 1 cpus at once"))
	s.awaitTasks("alice", "sweep", 2)
	says(t, s.as("bob", "run", "--cpus=1", "--", "true"), 125, "can never start")
}

// The budget lasts for about two seconds.
func TestJobsWaitForTheTeamsBudget(t *testing.T) {
	t.Parallel()
	const spent = "the team has spent this month's budget for cpus"
	s := startLab(t, "budget = { cpus = 0.0003 }")
	says(t, s.as("alice", "job", "run", s.file("web", `command = "exec sleep 1000"; cpus = 0.5`)), 0)
	s.awaitOutput("bob", "team lab has 0 of 0.0003 CPU-hours left until", "usage")
	s.jobs.Kill()
	s.jobs.Start()
	s.userOf("operator").leader()
	s.submit("bob", batchText("late", 0.1, ""))
	s.awaitOutput("bob", spent, "job", "status", "late")

	before := s.awaitTasks("alice", "web", 1)[0]
	says(t, s.as("vera", "kill", before), 0)
	s.userOf("alice").await("web", "a replacement", func(status api.Status) bool {
		return len(status.Instances) == 1 && status.Instances[0].ID != before
	})
	t.Log(says(t, s.as("bob", "queue"), 0, spent))
	s.awaitTasks("bob", "late", 0)
	if other := s.as("auditor", "usage"); other.Status != 0 || strings.Contains(other.Stdout, "Budget") {
		t.Errorf("an outsider sees the budget: %s", other)
	}

	s.setLab("budget = { cpus = 100 }")
	s.awaitTasks("bob", "late", 1)
	t.Log(says(t, s.as("bob", "usage", "--by", "person"), 0, "of 100 CPU-hours left"))
}

func TestTeammatesResultsReplaceNoFiles(t *testing.T) {
	t.Parallel()
	s, results := startLab(t, ""), t.TempDir()
	sweep := func(who string) {
		text := fmt.Sprintf("job \"sweep\" {\ntype = \"batch\"\ntask { command = \"echo %s >score\" }\n}\n", who)
		says(t, s.as(who, "job", "run", cluster.Write(t, t.TempDir(), "job.hcl", text)), 0)
	}
	sweep("alice")
	says(t, s.as("alice", "cp", "--all", "sweep:score", results), 0)
	says(t, s.as("alice", "cp", "--all", "sweep:score", results), 0)
	sweep("bob")
	says(t, s.as("alice", "cp", "--all", "sweep:score", results), 1, "from bob's run")
	says(t, s.as("alice", "cp", "--all", "sweep:score", t.TempDir()), 0)
}
