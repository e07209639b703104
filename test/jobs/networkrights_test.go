//go:build linux

package jobs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// The test's agent doesn't have the cluster network, so jobs that need that network never start. The tests use `job plan`
// to see whether the master would allow those jobs' tasks.
const networkTeams = `
team "shop" {
  owners    = ["alice"]
  hosts     = ["*.shop.example.com"]
  expose_to = ["ml"]
}
team "ml" { members = ["bob"] }
team "ads" {}
`

const (
	frontDoorTask = "task {\n command = \"sleep 1000\"\n front_door {}\n}"
	plainTask     = "task {\n command = \"sleep 1000\"\n}"
)

func exposing(teams string) string {
	return "task {\n command = \"sleep 1000\"\n expose {\n port = 5432\n " + teams + "\n }\n}"
}

func routing(host string) string {
	return fmt.Sprintf("route {\n host = %q\n port = 80\n}\n%s", host, plainTask)
}

// onJob runs `mezzo job run` or `mezzo job plan` for a job of the "shop" team.
func (s *sharedSite) onJob(who, command, name, body string) cluster.Result {
	args := []string{"job", command, "--team", "shop", cluster.Write(s.T, s.T.TempDir(), "job.hcl", fmt.Sprintf("job %q {\n%s\n}", name, body))}
	if command == "run" {
		args = append(args, "--detach")
	}
	return s.as(who, args...)
}

// decisionAboutLabel returns what the master says if a framework other than the scheduler gives the network a label.
func (s *sharedSite) decisionAboutLabel(key, value string) remoteauth.Decision {
	task := cluster.Shell("labeled", "true", cluster.User("nobody"))
	task.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), NetworkInfos: []*mesos.NetworkInfo{
		{Name: new(clusternet.Name), Labels: &mesos.Labels{Labels: []*mesos.Label{{Key: &key, Value: &value}}}},
	}}
	framework := &mesos.FrameworkInfo{Name: new("own"), User: new("nobody"), Principal: new("old"), Role: new("legacy")}
	question := remoteauth.Question{Action: authorizer.RunTask, Framework: framework, Tasks: []*mesos.TaskInfo{task}}
	return s.Authorize(cluster.Login{Principal: "old", Secret: "old-secret"}, question).Decisions[0]
}

// lacksOnlyAnAgent checks that `job plan` failed only because no agent fits, and not because a policy denied the job.
func lacksOnlyAnAgent(t *testing.T, r cluster.Result) {
	t.Helper()
	if text := says(t, r, 1, "no agent fits"); strings.Contains(text, "would refuse") || strings.Contains(text, "the policies") {
		t.Errorf("the plan has a denial: %s", r)
	}
}

func TestNetworkRights(t *testing.T) {
	t.Parallel()
	s := startSharedSite(t)
	cluster.Write(t, s.Site.Policies, "data.json", `{"admins": ["operator"], "teams": {"old": {"roles": ["legacy"], "users": ["nobody"]}}}`)
	s.join("")
	says(t, s.apply(networkTeams, "--yes"), 0, "Applied")

	routesNeedTheirHosts(t, s)
	exposuresFollowTheList(t, s)
	frontDoorsAreForAdministrators(t, s)
	onlyTheSchedulerEntersAFrontDoor(t, s)
	earlierPoliciesAllowNothingNew(t, s)
}

func exposuresFollowTheList(t *testing.T, s *sharedSite) {
	lacksOnlyAnAgent(t, s.onJob("alice", "plan", "db", exposing(`teams = ["ml"]`)))
	says(t, s.onJob("alice", "plan", "db", exposing(`teams = ["ads"]`)), 1, "may not expose a port to ads", "expose_to")
	says(t, s.onJob("alice", "plan", "db", exposing("")), 1, "may not expose a port to *")
	says(t, s.onJob("alice", "run", "db", exposing(`teams = ["lm"]`)), 1, `the team "lm", which doesn't exist`)
	says(t, s.onJob("alice", "run", "db", exposing(`teams = []`)), 1, "expose.teams is empty")
	cluster.Eventually(t, "a team without a list may expose a port to all", func() error {
		if d := s.decisionAboutLabel(clusternet.ExposeLabel, "80/tcp=*"); !d.Allowed {
			return errors.New(d.Reason)
		}
		return nil
	})
}

func routesNeedTheirHosts(t *testing.T, s *sharedSite) {
	says(t, s.onJob("alice", "run", "web", routing("WWW.shop.example.com.")), 0)
	says(t, s.onJob("alice", "run", "web", routing("bank.example.com")), 1, "may not claim the host bank.example.com", "the team's hosts")
	says(t, s.onJob("operator", "run", "web", routing("bank.example.com")), 0)
	says(t, s.as("alice", "job", "scale", "web", "2", "--detach"), 0)
	says(t, s.onJob("alice", "run", "web", routing("www.shop.example.com")), 0)
	says(t, s.as("alice", "job", "rollback", "web", "2", "--detach"), 1, "may not claim the host bank.example.com")
}

func frontDoorsAreForAdministrators(t *testing.T, s *sharedSite) {
	const refusal = "only administrators may run, change or stop a front door"
	says(t, s.onJob("alice", "run", "door", frontDoorTask), 1, refusal)
	lacksOnlyAnAgent(t, s.onJob("operator", "plan", "door", frontDoorTask))
	says(t, s.onJob("operator", "run", "door", frontDoorTask), 0)
	says(t, s.onJob("alice", "run", "door", plainTask), 1, refusal)
	for _, change := range [][]string{{"scale", "door", "0"}, {"restart", "door"}, {"stop", "door"}} {
		says(t, s.as("alice", append([]string{"job"}, change...)...), 1, refusal)
	}
	if d := s.decisionAboutLabel(clusternet.FrontDoorLabel, "80:80"); d.Allowed || !strings.Contains(d.Reason, "front_door = true") {
		t.Errorf("another framework's front door: %+v", d)
	}
}

// onlyTheSchedulerEntersAFrontDoor checks that the scheduler can update files in a front door's container, but a team
// member can't run commands there. The job isn't a real front door, which would need the cluster network. It just
// has the label that marks a task as one.
func onlyTheSchedulerEntersAFrontDoor(t *testing.T, s *sharedSite) {
	says(t, s.onJob("operator", "run", "keys", fmt.Sprintf(`task {
		command = "while sleep 0.1; do cat count; done"
		labels = { %q = "true" }
		file "count" {
			content = "backends: $${length(endpoints(\"backend\"))}\n"
			template = true
			on_change = "none"
		}
	}`, clusternet.FrontDoorLabel)), 0)
	awaitLog := func(want string) (id string) {
		cluster.Eventually(t, "the log has "+want, func() error {
			for _, id = range s.tasks("alice") {
				if strings.HasPrefix(id, "keys") && strings.Contains(s.as("operator", "logs", id).Stdout, want) {
					return nil
				}
			}
			return fmt.Errorf("%s", s.as("operator", "job", "status", "--team", "shop", "keys"))
		})
		return id
	}
	id := awaitLog("backends: 0")
	says(t, s.as("operator", "exec", id, "--", "true"), 0)
	says(t, s.as("alice", "exec", id, "--", "true"), 125, "only administrators may enter a front door")
	says(t, s.as("alice", "logs", id), 1)
	says(t, s.as("alice", "kill", id), 1, "only administrators")
	s.runSleeper("alice", "backend")
	awaitLog("backends: 1")
}

func earlierPoliciesAllowNothingNew(t *testing.T, s *sharedSite) {
	must(t, os.Remove(filepath.Join(s.Site.Policies, "front_door.rego")))
	must(t, os.Remove(filepath.Join(s.Site.Policies, "networks.rego")))
	cluster.Eventually(t, "the master has the earlier policies", func() error {
		for _, label := range []string{clusternet.ExposeLabel, clusternet.FrontDoorLabel} {
			if d := s.decisionAboutLabel(label, ""); d.Allowed || !strings.Contains(d.Reason, "no rule") {
				return fmt.Errorf("%s: %+v", label, d)
			}
		}
		return nil
	})
	says(t, s.onJob("alice", "run", "blog", routing("blog.shop.example.com")), 1, "claim_route")
	says(t, s.onJob("alice", "run", "door2", frontDoorTask), 1, "manage_front_door")
	says(t, s.onJob("operator", "plan", "door", frontDoorTask), 1, "run_front_door")

	const exactHosts = "package mezzo.authz\nallow if input.action == \"claim_route\"\n"
	must(t, os.WriteFile(filepath.Join(s.Site.Policies, "hosts.rego"), []byte(exactHosts), 0o644))
	cluster.Eventually(t, "a rule for exact hosts allows no wildcard", func() error {
		if r := s.onJob("alice", "plan", "blog", routing("*.shop.example.com")); !strings.Contains(r.Stdout, "claim_wildcard") {
			return fmt.Errorf("%s", r)
		}
		return nil
	})
	must(t, os.Remove(filepath.Join(s.Site.Policies, "hosts.rego")))

	// Without the governs_jobs marker, team membership replaces the allow rules. But it isn't enough to run a front door or route a host.
	must(t, os.Remove(filepath.Join(s.Site.Policies, "jobs.rego")))
	cluster.Eventually(t, "the policies no longer govern jobs", func() error {
		if r := s.onJob("alice", "run", "door2", frontDoorTask); !strings.Contains(r.Stderr, "governs_jobs") {
			return fmt.Errorf("%s", r)
		}
		return nil
	})
	says(t, s.onJob("alice", "run", "blog", routing("blog.shop.example.com")), 1, "only administrators may")
	says(t, s.onJob("alice", "run", "blog", plainTask), 0)
}
