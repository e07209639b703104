//go:build linux

package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const noRenderPolicy = "package mezzo.authz\n\ndeny contains \"no rendering\" if {\n\tinput.action == \"run_task\"\n\tstartswith(input.object.id, \"render\")\n}\n"

// pushSite is a cluster whose master and agent each have logins and an authorizer.
type pushSite struct {
	*cluster.Cluster

	master string // the path of the configuration
}

func newPushSite(t *testing.T) pushSite {
	t.Helper()
	s := guarded(t)
	s.Agent, s.AgentAuthorizer = s.Master+"\nhostname = \"worker\"", true
	c := cluster.New(t, s)
	return pushSite{c, filepath.Join(c.Dir, "master.hcl")}
}

// share adds shared = true to a daemon's configuration. If the "only" argument is true, it also removes the policy folder setting.
func (c pushSite) share(config string, only bool) {
	c.T.Helper()
	folder := fmt.Sprintf("policies = %q", c.Site.Policies)
	with := "shared = true\n" + folder
	if only {
		with = "shared = true"
	}
	replaceIn(c.T, config, folder, with)
}

func operatorVariables(t *testing.T) []string {
	t.Helper()
	return []string{"MEZZO_PRINCIPAL=operator", "MEZZO_SECRET_FILE=" + cluster.Write(t, t.TempDir(), "secret", operator.Secret)}
}

type pushEntry struct{ Revision, By, Message string }

func (c pushSite) history() []pushEntry {
	c.T.Helper()
	return decode[[]pushEntry](c.T, c.Mezzo("policy", "history", "-o", "json").Stdout)
}

// setTeams replaces the shared teams.
func (c pushSite) setTeams(teams string) {
	c.T.Helper()
	var now document.Document
	if err := c.Get(replica.Path+"/"+replica.Teams.String(), &now); err != nil {
		c.T.Fatal(err)
	}
	body, _ := json.Marshal(replica.WriteRequest{Changes: []document.Change{
		{Key: replica.Teams, Replaces: now.Version, Audience: document.Cluster, Data: []byte(teams)},
	}})
	if r := cluster.Ask(c.T, http.MethodPost, c.Address, replica.Path, "application/json", body, operator.Header()...); r.Status != http.StatusOK {
		c.T.Fatalf("write the teams: %d %s", r.Status, r.Body)
	}
}

// A running cluster switches to shared policies, one daemon at a time. Pushes and rollbacks then reach both the master and the agent.
func TestPolicyPush(t *testing.T) {
	t.Parallel()
	c := newPushSite(t)
	c.Start()
	web := cluster.Subscribe(t, c.Cluster, as(webTeam, "eng/web"))
	web.Run(cluster.Sleeper("render-1"))
	mustSay(t, c.Mezzo("policy", "push", "--yes", c.Site.Policies), 1, "shared = true")
	mustSay(t, c.Mezzo("policy", "push", "--yes", c.Site.Policies, "--recover", c.master), 1, "shared = true")

	c.share(c.master, false)
	saysAll(t, c.Mezzo("plugin", "reload", "authorizer", "opa"), 0)
	var first cluster.Result
	cluster.Eventually(t, "the first push", func() error {
		if first = c.Mezzo("policy", "push", "--yes", "-m", "from the folder", c.Site.Policies); first.Status != 0 {
			return fmt.Errorf("%s", first)
		}
		return nil
	})
	saysAll(t, first, 0, "tests passed", "first push", "1 running task: 0 newly denied", "in force on 1 master and 1 agent")
	mustSay(t, first, 0, "data.json names administrators (operator) and teams (web)")

	work := filepath.Join(t.TempDir(), "work")
	saysAll(t, c.Mezzo("policy", "pull", work), 0, c.history()[0].Revision)
	mustSay(t, c.Mezzo("policy", "pull", work), 1, "isn't empty")
	cluster.Write(t, work, "render.rego", noRenderPolicy)
	saysAll(t, c.Mezzo("policy", "push", "--dry-run", work), 0, "added    render.rego", "run_task by web: no rendering", "dry run")
	mustSay(t, c.Mezzo("policy", "push", work), 1, "pass --yes")
	mustSay(t, c.MezzoAs(webTeam, "policy", "push", "--yes", work), 1, "not authorized", "(refused by the master)")
	if h := c.history(); len(h) != 1 || h[0].By != "operator" || h[0].Message != "from the folder" {
		t.Fatalf("got the history %+v", h)
	}

	behind := "Still at revision " + c.history()[0].Revision + ": agent worker"
	saysAll(t, c.Mezzo("policy", "push", "--yes", "--timeout", "1s", work), 4, "Pushed", behind)
	c.share(c.Agents[0].Config, true)
	c.Agents[0].End(syscall.SIGTERM)
	c.Restart(c.Agents[0])
	saysAll(t, c.Mezzo("policy", "push", work), 0, "already has", "in force on 1 master and 1 agent")
	saysAll(t, c.Mezzo("policy", "explain", work, "--action", "run_task"), 0, "revision "+c.history()[0].Revision)
	web.Launch(cluster.Sleeper("render-2"))
	if text := web.Await("render-2", mesos.TaskState_TASK_ERROR).GetMessage(); !strings.HasSuffix(text, "no rendering (refused by the master)") {
		t.Errorf("got %q", text)
	}

	rollback := c.Cmd(t, "policy", "rollback")
	rollback.Env = append(rollback.Environ(), operatorVariables(t)...)
	console := cluster.InTerminal(t, rollback)
	console.Expect("removed  render.rego")
	console.Expect("[y/N]")
	console.Type("y\n")
	console.Expect("in force on 1 master and 1 agent")
	console.Exits(0)
	web.Run(cluster.Sleeper("render-3"))
	mustSay(t, c.Mezzo("policy", "rollback", "--yes", "nonsense"), 1, "mezzo policy history")
	if h := c.history(); len(h) != 3 || h[0].Revision != h[2].Revision || !strings.HasPrefix(h[0].Message, "rollback") {
		t.Errorf("got the history %+v", h)
	}
}

// A cluster with no local policy folders waits for its first policies, refuses bad ones, and can recover from a lockout.
func TestPolicyLockOutAndRecovery(t *testing.T) {
	t.Parallel()
	c := newPushSite(t)
	c.share(c.master, true)
	c.share(c.Agents[0].Config, true)
	t.Cleanup(c.Stop)
	c.Master.Start()
	c.Agents[0].Start()
	recovered := func(args ...string) cluster.Result {
		return cluster.Command(t, "mezzo", slices.Concat([]string{"policy"}, args, []string{"--recover", c.master, "--yes"})...)
	}
	cluster.Eventually(t, "the master says why it decides nothing", func() error {
		r, err := cluster.Request(http.MethodGet, c.Address, "/plugins", "", nil, operator.Header()...)
		if err != nil || r.Status != http.StatusServiceUnavailable || !strings.Contains(r.Body, "mezzo policy push --recover") {
			return fmt.Errorf("got %+v, %w", r, err)
		}
		return nil
	})
	cluster.Eventually(t, "the first push", func() error {
		if r := recovered("push", c.Site.Policies); r.Status != 0 {
			return fmt.Errorf("%s", r)
		}
		return nil
	})
	c.Wait()

	work := c.Site.Policies
	cluster.Write(t, work, "bad.rego", "package mezzo.authz\nallow if {")
	saysAll(t, c.Mezzo("policy", "push", "--yes", work), 1, "bad.rego", "allow if {")
	mustSay(t, recovered("push", work), 1, "1 error, so nothing was changed")
	cluster.Write(t, work, "bad.rego", "package mezzo.authz\n")
	cluster.Write(t, work, "bad_test.rego", "package mezzo.bad_test\ntest_nothing if 1 == 2")
	mustSay(t, c.Mezzo("policy", "push", "--yes", work), 1, "1 test failed")
	cluster.Write(t, work, "bad_test.rego", "package mezzo.bad_test\n")
	cluster.Write(t, work, "data.json", `{"admins": [], "admin_groups": [], "teams": {}}`)
	mustSay(t, c.Mezzo("policy", "push", "--yes", work), 1, "would lock you out", "operator")
	if h := c.history(); len(h) != 1 {
		t.Fatalf("refused pushes are in the history: %+v", h)
	}

	saysAll(t, recovered("push", work), 0, "Pushed", "in force on the leading master")
	mustSay(t, c.Mezzo("policy", "history"), 1, "--recover")
	saysAll(t, recovered("rollback"), 0, "changed  data.json", "Pushed")
	saysAll(t, c.Mezzo("policy", "history"), 0, "rollback")

	c.setTeams(`{"admins": ["operator"]}`)
	saysAll(t, c.Mezzo("policy", "push", "--yes", work), 0, "in force on 1 master and 1 agent")
}

// Changes to shared teams take effect right away, in the daemons and in the tools. An agent keeps its teams and
// policies while no master is reachable.
func TestSharedTeamsInPolicies(t *testing.T) {
	t.Parallel()
	c := newPushSite(t)
	c.share(c.master, false)
	c.share(c.Agents[0].Config, true)
	c.Start()
	web := cluster.Subscribe(t, c.Cluster, as(webTeam, "eng/web"))
	web.Launch(cluster.Sleeper("early")) // the agent has no policies yet
	c.setTeams(`{"admins": ["operator"], "teams": {"web": {"roles": ["eng/web"], "users": ["nobody"]}}}`)
	work := t.TempDir()
	c.Script(t, work, "cp "+c.Site.Policies+"/*.rego .")
	saysAll(t, c.Mezzo("policy", "push", "--yes", work), 0, "in force on 1 master and 1 agent")
	web.Await("early", mesos.TaskState_TASK_RUNNING)

	question := []string{"policy", "explain", "--principal", "web", "--action", "run_task", "--user", "nobody", "--set", "framework.principal=web"}
	saysAll(t, c.Mezzo(append(question, work)...), 0, "denied")
	for _, folder := range []string{".", ""} {
		got := c.Script(t, work, "mezzo "+strings.Join(question, " ")+" --shared "+folder, operatorVariables(t)...)
		if !strings.HasPrefix(got, "allowed") || !strings.Contains(got, "allow at tasks.rego") {
			t.Errorf("with the folder %q and the shared teams: %s", folder, got)
		}
	}
	saysAll(t, c.Mezzo("policy", "check", "--strict", "--shared"), 0, "0 errors, 0 warnings")
	saysAll(t, c.Mezzo("policy", "diff", work), 0, "1 running task: 0 newly denied")

	c.setTeams(`{"admins": ["operator"], "teams": {"web": {"roles": ["eng/web"], "users": ["www"]}}}`)
	awaitExplained := func(want string) {
		t.Helper()
		cluster.Eventually(t, "the agent's copy says "+want, func() error {
			if r := c.Mezzo(append(question, "--config", c.Agents[0].Config)...); !strings.HasPrefix(r.Stdout, want) {
				return fmt.Errorf("%s", r)
			}
			return nil
		})
	}
	awaitExplained("denied")
	web.Launch(cluster.Sleeper("late")) // use a new ID, because the master has cached its decision about "early"
	web.Await("late", mesos.TaskState_TASK_ERROR)

	c.Master.End(syscall.SIGTERM)
	c.Agents[0].End(syscall.SIGTERM)
	c.Agents[0].Start()
	cluster.Eventually(t, "the agent decides without a master", func() error {
		r, err := cluster.Request(http.MethodGet, c.Agents[0].Address, "/files/read?path=/slave/log", "", nil, operator.Header()...)
		if err != nil || r.Status == http.StatusServiceUnavailable || r.Status == http.StatusForbidden {
			return fmt.Errorf("got %+v, %w", r, err)
		}
		return nil
	})
	r := cluster.Ask(t, http.MethodPost, c.Agents[0].Address, "/plugins/reload?kind=authorizer&name=opa", "", nil, webTeam.Header()...)
	if r.Status != http.StatusForbidden || !strings.Contains(r.Body, "(refused by agent worker)") {
		t.Errorf("got %d %s", r.Status, r.Body)
	}
	c.Master.Start()
	c.Wait()
}

// If only an agent's policies deny a task, its status names that agent.
func TestDenialNamesTheAgent(t *testing.T) {
	t.Parallel()
	c := newPushSite(t)
	own := t.TempDir()
	cluster.Write(t, own, "render.rego", noRenderPolicy+"\nallow := true\n")
	a := c.Agents[0]
	cluster.Write(t, a.Dir, "agent.hcl", strings.Replace(c.AgentConfig(a), c.Site.Policies, own, 1))
	c.Start()
	web := cluster.Subscribe(t, c.Cluster, as(webTeam, "eng/web"))
	web.Launch(cluster.Sleeper("render"))
	want := "Principal 'web' is not authorized to run_task: no rendering (refused by agent worker)"
	if got := web.Await("render", mesos.TaskState_TASK_ERROR).GetMessage(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
