//go:build linux

package jobs

import (
	"fmt"
	"strings"
	"testing"
)

// submitSized submits a job whose instances run a command. settings are separated by semicolons.
func (s *sharedSite) submitSized(who, name, settings string, cpus int, command string) {
	s.T.Helper()
	s.submit(who, fmt.Sprintf("job %q {\n%s\ntask {\ncpus = %d\ncommand = %q\n}\n}", name, strings.ReplaceAll(settings, ";", "\n"), cpus, command))
}

func TestPriorityPreemptsBesideAnotherTeamsGuarantee(t *testing.T) {
	t.Parallel()
	s := startTwoTeams(t)
	says(t, s.as("operator", "quota", "set", "vision", "--guarantee", "cpus:6", "--notice", "9000h"), 2, "between 0 seconds and a year")
	says(t, s.as("operator", "quota", "set", "vision", "--guarantee", "cpus:6"), 0)
	s.submitSized("bob", "sweep", `type = "batch"; count = 2; preemptible = true`, 1, "exec sleep 1000")
	s.awaitTasks("bob", "sweep", 2)
	s.submitSized("bob", "api", "priority = 10", 1, "exec sleep 1000")
	s.awaitTasks("bob", "api", 1)
	s.awaitTasks("bob", "sweep", 1)
	s.awaitOutput("bob", "held back for other teams' guarantees", "queue")

	says(t, s.as("operator", "quota", "set", "vision", "--lend", "cpus:4"), 0)
	s.awaitOutput("operator", "has lent cpus:1", "quota")
	if out := says(t, s.as("operator", "quota", "-o", "json"), 0, `"lendable"`, `"lent"`, `"guarantee"`); strings.Contains(out, "is short") {
		t.Errorf("the idle lender is called short: %s", out)
	}
	says(t, s.as("operator", "queue", "--team", "vision"), 0)
	says(t, s.as("operator", "queue", "--team", "nope"), 1, "nope")
}

func TestQueueCountsReplacementsOnALeavingAgent(t *testing.T) {
	t.Parallel()
	s := startTwoTeams(t)
	s.submitSized("bob", "api", "count = 2", 3, "exec sleep 1000")
	s.awaitTasks("bob", "api", 2)
	says(t, s.as("operator", "maintenance", "schedule", "agent0", "--start", "10m"), 0)
	s.awaitOutput("bob", "1 x cpus:3", "queue")
}
