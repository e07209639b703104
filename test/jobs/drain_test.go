//go:build linux

package jobs

import (
	"fmt"
	"net/http"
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

// checked is a health check that keeps requests away from an instance until its server is up.
const checked = `health {;  interval = "1s";  timeout = "30s";  }`

// onFirstAgent starts a cluster with two agents and a scheduler, and calls start while only the first agent takes tasks.
func onFirstAgent(t *testing.T, site cluster.Site, start func(*user)) (*cluster.Cluster, *cluster.Jobs, *user) {
	site.Agents = 2
	c := newCluster(t, site)
	c.Start()
	says(t, c.Mezzo("agent", "deactivate", "agent1"), 0)
	s := c.StartJobs()
	u := newUser(t, leader.Login{}, s)
	start(u)
	says(t, c.Mezzo("agent", "reactivate", "agent1"), 0)
	return c, s, u
}

func (u *user) servesOn(name string, n int, host string) api.Status {
	u.t.Helper()
	return u.await(name, "instances on "+host, func(s api.Status) bool {
		return s.Serving == n && len(s.Instances) == n && !slices.ContainsFunc(s.Instances, func(i *job.Instance) bool { return i.Host != host })
	})
}

// The servers exit immediately on SIGTERM, so the drain must take them out of service first.
func TestDrainLosesNoRequest(t *testing.T) {
	t.Parallel()
	const update = `update {;  healthy_for = "0s";  max_surge = 3;  }`
	counts := map[string]int{"one": 1, "three": 3, "app": 1}
	c, s, u := onFirstAgent(t, cluster.Site{}, func(u *user) {
		says(t, u.run("one", page("echo hi", checked)+update), 0)
		says(t, u.run("three", "count = 3;  "+page("echo hi", checked)+update), 0)
		says(t, u.run("all", `type = "system";  task { command = "exec sleep 1000" }`), 0)
		says(t, u.run("sum", `type = "batch";  task { command = "exec sleep 1000" }`, "-d"), 0)
		u.serving("sum", 1)
	})
	app := `{"id": "app", "cmd": "echo hi >index.html; exec busybox httpd -f -h . -p $PORT", "cpus": 0.1, "mem": 32,
		"constraints": [["hostname", "UNIQUE"]], "healthChecks": [{"protocol": "MESOS_HTTP", "intervalSeconds": 1, "timeoutSeconds": 30}]}`
	says(t, c.Mezzo("agent", "deactivate", "agent1"), 0)
	if r := cluster.Ask(t, http.MethodPost, s.Address, "/v2/apps", "application/json", []byte(app)); r.Status != http.StatusCreated {
		t.Fatal(r)
	}
	u.servesOn("app", 1, "agent0")
	says(t, c.Mezzo("agent", "reactivate", "agent1"), 0)

	// Don't send requests to the Marathon app. It stops just one second after it's removed from service discovery, and a
	// proxy on a busy machine may not notice the removal in time.
	defer u.visit("one")()
	defer u.visit("three")()
	r := c.Mezzo("agent", "drain", "agent0")
	says(t, r, 0, "services move first", "is drained")
	if strings.Contains(r.Stderr, "stops before") || strings.Contains(r.Stderr, "no longer waiting") {
		t.Error(r)
	}
	for name, n := range counts {
		if s := u.servesOn(name, n, "agent1"); s.LastFailure != nil {
			t.Errorf("the agent has killed an instance of %s: %+v", name, s.LastFailure)
		}
	}
	u.servesOn("sum", 1, "agent1")
	says(t, c.Mezzo("maintenance"), 0, "No maintenance is planned")
}

// A drain explains why some instances must stop before they're replaced. The test changes the team's user first, to check that
// the scheduler can still report to the drain: the master refuses framework updates that don't name the original user.
func TestDrainSaysWhatCannotMove(t *testing.T) {
	t.Parallel()
	c, s, u := onFirstAgent(t, cluster.Site{NoAuthorizer: true, Isolators: func(c *cluster.Cluster) string { return c.Plugin("volume", "local", "") }}, func(u *user) {
		says(t, u.run("db", writer(1)), 0)
		says(t, u.run("pinned", `constraint "hostname" { is = "agent0" };  `+page("echo hi", "")+quick), 0)
		says(t, u.run("single", page("echo hi", "")+`update {;  max_surge = 0;  max_unavailable = 1;  healthy_for = "0s";  drain = "0s";  }`), 0)
		says(t, u.run("sum", `type = "batch";  task { command = "exec sleep 1000" }`, "-d"), 0)
		u.serving("sum", 1)
	})
	s.Kill()
	config, err := os.ReadFile(s.Config)
	must(t, err)
	must(t, os.WriteFile(s.Config, []byte(strings.Replace(string(config), `"root"`, `"nobody"`, 1)), 0o600))
	s.Start()
	says(t, u.run("ready", `type = "batch";  task { command = "true" }`), 0)

	says(t, c.Mezzo("agent", "drain", "agent0"), 0, "is drained", "db stops before it's replaced: its volume is on this agent",
		"pinned stops before it's replaced: no agent fits", `hostname isn't "agent0"`, "single stops before it's replaced: max_surge is 0")
	u.servesOn("single", 1, "agent1")
	for _, name := range []string{"db", "pinned"} {
		if s := u.serving(name, 0); s.LastFailure != nil {
			t.Errorf("the agent has killed an instance of %s: %+v", name, s.LastFailure)
		}
	}
	says(t, c.Mezzo("agent", "reactivate", "agent0"), 0)
	u.servesOn("pinned", 1, "agent0")
}

func TestDrainIsInterruptedOrSkipsTheMove(t *testing.T) {
	t.Parallel()
	// A replacement must be healthy for an hour before it counts, so no move finishes during the test.
	const slow = `update {;  healthy_for = "1h";  deadline = "0s";  drain = "0s";  }`
	c, s, u := onFirstAgent(t, cluster.Site{}, func(u *user) {
		says(t, u.run("web", page("echo hi", "")+slow, "-d"), 0)
		u.serving("web", 1)
	})
	unscheduled := func() { t.Helper(); says(t, c.Mezzo("maintenance"), 0, "No maintenance is planned") }
	// back puts the instance on the first agent again.
	back := func() {
		t.Helper()
		u.servesOn("web", 1, "agent1")
		says(t, c.Mezzo("agent", "reactivate", "agent0"), 0)
		if r := c.Mezzo("agent", "drain", "agent1", "--now"); r.Status != 0 || strings.Contains(r.Stderr, "move") {
			t.Fatal(r)
		}
		u.servesOn("web", 1, "agent0")
		says(t, c.Mezzo("agent", "reactivate", "agent1"), 0)
	}

	says(t, c.Mezzo("maintenance", "schedule", "agent0", "--start", "2099-01-01T00:00:00Z"), 0)
	says(t, c.Mezzo("agent", "drain", "agent0"), 1, "part of a maintenance schedule")
	says(t, c.Mezzo("maintenance"), 0, "2099-01-01")
	says(t, c.Mezzo("maintenance", "cancel", "agent0"), 0)

	term := cluster.InTerminal(t, c.Cmd(t, "agent", "drain", "agent0"))
	term.Expect("(1 left)")
	term.Type("\x03")
	term.Expect("the agent is deactivated")
	term.Exits(130)
	unscheduled()

	killed := c.Cmd(t, "agent", "drain", "agent0")
	term = cluster.InTerminal(t, killed)
	term.Expect("(1 left)")
	must(t, killed.Process.Kill())
	term.Exits(-1)
	says(t, c.Mezzo("agent", "reactivate", "agent0"), 0)
	unscheduled()
	u.servesOn("web", 1, "agent0")

	says(t, c.Mezzo("agent", "drain", "agent0", "--move-timeout", "1s"), 0, "is drained")
	back()

	// Sending a drain notice doesn't require permission to change the maintenance schedule.
	cluster.Write(t, c.Site.Policies, "more.rego", "package mezzo.authz\ndeny contains \"no schedules\" if input.action == \"update_maintenance_schedule\"")
	cluster.Eventually(t, "the new policy", func() error {
		if r := c.Mezzo("maintenance", "cancel", "spare"); !strings.Contains(r.Stderr, "no schedules") {
			return fmt.Errorf("%s", r)
		}
		return nil
	})
	says(t, c.Mezzo("agent", "drain", "agent0", "--move-timeout", "1s"), 0, "services move first", "is drained")
	back()

	s.Kill()
	cluster.Eventually(t, "a disconnected framework", func() error {
		if r := cluster.Ask(t, http.MethodGet, c.Address, "/frameworks", "", nil); !strings.Contains(r.Body, `"connected":false`) {
			return fmt.Errorf("%v", r)
		}
		return nil
	})
	says(t, c.Mezzo("agent", "drain", "agent0", "--detach", "--move-timeout", "1m"), 0, "jobs-default isn't connected")
	unscheduled()
}

// The policy lets the services move, but refuses the rest of the drain.
func TestDrainAtTheQuotaLimitAndRefused(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{Agents: 2})
	cluster.Write(t, c.Site.Policies, "more.rego", "package mezzo.authz\ndeny contains \"no removals\" if input.action == \"mark_agent_gone\"")
	c.Start()
	says(t, c.Mezzo("agent", "deactivate", "agent1"), 0)
	u := newUser(t, leader.Login{}, c.StartJobs())
	says(t, u.run("web", `count = 2;  task {;  command = "exec sleep 1000";  cpus = 0.25;  };  `+quick), 0)
	says(t, c.Mezzo("quota", "set", "*", "--limit", "cpus:0.5", "--force"), 0)
	says(t, c.Mezzo("agent", "reactivate", "agent1"), 0)

	if r := c.Mezzo("agent", "drain", "agent0", "--gone", "--detach"); !strings.Contains(r.Stderr, "no removals") ||
		strings.Contains(r.Stderr, "move first") || strings.Contains(r.Stderr, "reactivate") {
		t.Fatal(r)
	}
	says(t, c.Mezzo("agent", "drain", "agent0", "--gone"), 1, "web stops before it's replaced: the team's quota", "no removals", "run `mezzo agent reactivate")
	u.servesOn("web", 2, "agent1")
}

func TestDrainOfTwoAgentsOnOneMachine(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{Agents: 3})
	config, err := os.ReadFile(filepath.Join(c.Agents[1].Dir, "agent.hcl"))
	must(t, err)
	cluster.Write(t, c.Agents[1].Dir, "agent.hcl", strings.Replace(string(config), `hostname = "agent1"`, `hostname = "agent0"`, 1))
	c.Start()
	says(t, c.Mezzo("agent", "deactivate", "agent2"), 0)
	u := newUser(t, leader.Login{}, c.StartJobs())
	agents := map[string]string{}
	for name, rack := range map[string]string{"first": "r0", "second": "r1"} {
		where := fmt.Sprintf(`constraint "rack" { like = "%s|r2" };  `, rack)
		healthyFor := map[string]string{"first": "0s", "second": "5s"}[name] // so that the first drain usually ends first
		says(t, u.run(name, where+page("echo hi", checked)+fmt.Sprintf(`update { healthy_for = %q }`, healthyFor), "-d"), 0)
		agents[name] = u.servesOn(name, 1, "agent0").Instances[0].Agent
	}
	says(t, c.Mezzo("agent", "reactivate", "agent2"), 0)

	var drains []*cluster.Console
	for name, agent := range agents {
		defer u.visit(name)()
		drains = append(drains, cluster.InTerminal(t, c.Cmd(t, "agent", "drain", agent)))
	}
	for name := range agents {
		if s := u.servesOn(name, 1, "agent2"); s.LastFailure != nil {
			t.Errorf("the agent has killed an instance of %s: %+v", name, s.LastFailure)
		}
	}
	for _, term := range drains {
		term.Exits(0)
	}
	says(t, c.Mezzo("maintenance"), 0, "No maintenance is planned")
}
