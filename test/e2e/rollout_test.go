//go:build linux

package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/leak"
)

// versionsOfMine is a script that creates the isolator "mine" and builds four versions of it, each as bin/VERSION.
// The isolator sets $MINE to its version in each task's environment. Version 1.2.0 crashes one second after it starts.
const versionsOfMine = `mezzo plugin new isolator mine --dir . --sdk %s/sdk
mv main.go template
for v in 1.0.0 1.1.0 1.2.0 1.3.0; do
  sed "s/0\.1\.0/$v/; s/Env: e.env/Env: []string{\"MINE=$v\"}/" template > main.go
  if [ $v = 1.2.0 ]; then
    sed -i 's/"strings"/"strings"; "time"/; s/e := &environment{}/&; time.AfterFunc(time.Second, func() { panic("broken") })/' main.go
  fi
  go build -ldflags '-s -w' -o bin/$v .
done`

// fleet is a cluster whose agents have the isolator "mine" from a registry.
type fleet struct {
	*cluster.Cluster
	registry  *cluster.Registry
	framework *cluster.Framework
	// tasks holds the processes of the long-running tasks. Each agent runs one such task.
	tasks []leak.Process
}

// startFleet starts five agents with version 1.0.0. They don't trust the key that signed 1.3.0.
func startFleet(t *testing.T) *fleet {
	t.Helper()
	dir, acme, f := t.TempDir(), cluster.NewVendor(t), &fleet{registry: cluster.StartRegistry(t)}
	mustDo(t, dir, fmt.Sprintf(versionsOfMine, cluster.Suite.Root))
	source := f.registry.Address + "/acme/isolator-mine"
	for version, signer := range map[string]*cluster.Vendor{"1.0.0": acme, "1.1.0": acme, "1.2.0": acme, "1.3.0": cluster.NewVendor(t)} {
		signer.Publish(t, source, version, filepath.Join(dir, "bin", version))
	}
	f.Cluster = cluster.New(t, cluster.Site{Agents: 5, Isolators: func(*cluster.Cluster) string {
		return fmt.Sprintf("plugin \"isolator\" \"mine\" {\nsource = %q\nversion = \"1.0.0\"\ntrusted_keys = [%q]\n}\n", source, acme.Key)
	}})
	for _, a := range f.Agents {
		mustSay(t, cluster.Command(t, "mezzo", "plugin", "lock", a.Config), 0)
	}
	f.Start()
	f.framework = cluster.Subscribe(t, f.Cluster)
	var busy []string
	for i := range f.Agents {
		id := fmt.Sprint("stays-", i)
		offer := f.framework.Offer(func(o *mesos.Offer) bool { return !slices.Contains(busy, o.GetAgentId().GetValue()) })
		busy = append(busy, offer.GetAgentId().GetValue())
		if err := f.framework.Accept(offer, cluster.Sleeper(id)); err != nil {
			t.Fatal(err)
		}
		f.tasks = append(f.tasks, cluster.ProcessesOf(t, f.framework.Await(id, mesos.TaskState_TASK_RUNNING))...)
	}
	return f
}

// await waits until the agents run these versions, in any order. "?" stands for an agent that doesn't answer.
func (f *fleet) await(versions string) {
	f.T.Helper()
	cluster.Eventually(f.T, "the agents run "+versions, func() error {
		var daemons []struct {
			Error   string
			Plugins []struct{ Name, Version, State string }
		}
		r := f.Mezzo("plugin", "list", "--all", "-o", "json")
		if err := json.Unmarshal([]byte(r.Stdout), &daemons); err != nil {
			return errNotYet(r.String())
		}
		var got []string
		for _, d := range daemons {
			if d.Error != "" {
				got = append(got, "?")
			}
			for _, p := range d.Plugins {
				if p.Name == "mine" && p.State == "ready" {
					got = append(got, p.Version)
				}
			}
		}
		if slices.Sort(got); strings.Join(got, " ") != versions {
			return fmt.Errorf("they run %v", got)
		}
		return nil
	})
}

// allRun checks that all agents run a version, that a new task gets it, and that the old tasks are undisturbed.
func (f *fleet) allRun(version, task string) {
	f.T.Helper()
	f.await(strings.TrimSpace(strings.Repeat(version+" ", len(f.Agents))))
	f.framework.Launch(cluster.Shell(task, "test $MINE = "+version))
	f.framework.End(task, "STARTING RUNNING FINISHED")
	allSame(f.T, f.tasks)
}

// follow runs the commands in a section of the guide, for this plugin.
func (f *fleet) follow(heading string) {
	f.T.Helper()
	page, err := os.ReadFile(filepath.Join(cluster.Suite.Root, "docs/extensions.md"))
	_, section, _ := strings.Cut(string(page), "\n## "+heading+"\n")
	_, block, found := strings.Cut(section, "```sh\n")
	if !found {
		f.T.Fatalf("the guide has no commands below %q: %v", heading, err)
	}
	block, _, _ = strings.Cut(block, "```")
	f.Script(f.T, f.Dir, strings.NewReplacer("hook site", "isolator mine", "0.2.0", "1.1.0").Replace(block))
}

func (f *fleet) rollout(version string, flags ...string) cluster.Result {
	return f.Mezzo(append([]string{"plugin", "rollout", "isolator", "mine", version}, flags...)...)
}

// Three versions of a new plugin are rolled out to five agents. The bad versions are rolled back, and no task is affected.
func TestRollout(t *testing.T) {
	t.Parallel()
	f := startFleet(t)
	mustSay(t, f.Mezzo("plugin", "rollback", "isolator", "mine"), 1, "has no rollout to take back")
	mustSay(t, f.Mezzo("plugin", "rollout", "isolator", "cgroups", "1.1.0"), 1, `no agent has isolator "cgroups" from a source`)

	f.follow("Roll out a version")
	f.allRun("1.1.0", "upgraded")

	broken := f.rollout("1.2.0", "--healthy-for", "2m")
	mustSay(t, broken, 1, "Upgrading to 1.2.0", "rollout of 1.2.0 stopped")
	if strings.Contains(broken.Stderr, "Healthy") || strings.Count(broken.Stderr, "Upgrading") != 1 {
		t.Errorf("the broken version got past the first agents: %s", broken)
	}
	t.Log(broken)
	mustSay(t, f.rollout("1.3.0"), 1, "wrong signature", "isn't in trusted_keys")
	mustSay(t, f.rollout("9.9.9"), 1, "rollout of 9.9.9 stopped")
	f.allRun("1.1.0", "put-back")

	// Even with the registry down, the agents can restart with the new version, and can roll back to the old one.
	f.registry.Stop()
	f.Agents[0].Kill()
	f.Restart(f.Agents[0])
	f.await("1.1.0 1.1.0 1.1.0 1.1.0 1.1.0")
	f.follow("Roll back")
	mustSay(t, f.Mezzo("plugin", "rollback", "isolator", "mine"), 0, "The rollout of 1.1.0 was already taken back")
	f.allRun("1.0.0", "rolled-back")

	f.loseAgentInRollout()
	f.allRun("1.0.0", "last")
	for i := range f.Agents {
		id := fmt.Sprint("stays-", i)
		f.framework.Kill(id, 0)
		f.framework.End(id, "STARTING RUNNING KILLED")
	}
}

// loseAgentInRollout starts a rollout from 1.0.0 to 1.1.0. It kills one of the first two upgraded agents while the
// rollout is still checking their health.
func (f *fleet) loseAgentInRollout() {
	t, result := f.T, make(chan cluster.Result, 1)
	go func() {
		result <- f.rollout("1.1.0", "--canaries", "2", "--healthy-for", "2m", "--agent-timeout", "1s")
	}()
	var victim *cluster.Agent
	cluster.Eventually(t, "two agents have stored the version", func() error {
		upgraded := slices.DeleteFunc(slices.Clone(f.Agents), func(a *cluster.Agent) bool {
			stored, _ := os.ReadFile(filepath.Join(a.WorkDir(), "plugins/.versions/isolator-mine"))
			return !strings.Contains(string(stored), `"choices":[{"version":"1.1.0"`)
		})
		if len(upgraded) != 2 {
			return fmt.Errorf("%d have", len(upgraded))
		}
		victim = upgraded[0]
		return nil
	})
	victim.Kill()
	r := <-result
	t.Log(r)
	mustSay(t, r, 1, "rollout of 1.1.0 stopped", "not all agents were put back", "mezzo plugin rollback isolator mine")
	f.await("1.0.0 1.0.0 1.0.0 1.0.0 ?")
	f.Restart(victim)
	f.await("1.0.0 1.0.0 1.0.0 1.0.0 1.1.0")
	mustSay(t, f.Mezzo("plugin", "rollback", "isolator", "mine"), 0, "Taking back 1.1.0")
}

// Tenants can't change versions, even if the policy allows all actions that it doesn't know.
func TestRolloutRights(t *testing.T) {
	t.Parallel()
	lenient := t.TempDir()
	cluster.Write(t, lenient, "authz.rego", `package mezzo.authz
allow := true
deny contains "only for the operator" if {
	input.action == "get_endpoint_with_path"
	input.object.method == "POST"
	input.subject.principal != "operator"
}`)
	strict := t.TempDir()
	cluster.Write(t, strict, "authz.rego", `package mezzo.authz
allow if input.action != "change_plugin_version"
allow if [input.subject.principal, input.object.name, input.object.version] == ["operator", "cgroups", "1.1.0"]`)
	for name, policies := range map[string]string{"shipped": "", "lenient": lenient, "by version": strict} {
		t.Run(name, func(t *testing.T) {
			operator, web := cluster.Login{Principal: "operator", Secret: "s"}, cluster.Login{Principal: "web", Secret: "w"}
			file := cluster.Write(t, t.TempDir(), "credentials", `{"credentials": [{"principal": "operator", "secret": "s"}, {"principal": "web", "secret": "w"}]}`)
			c := cluster.Start(t, cluster.Site{Policies: policies, Operator: operator, Master: fmt.Sprintf("authentication \"basic\" { credentials_file = %q }", file)})
			var agents cluster.Slaves
			if err := c.Get("/slaves", &agents); err != nil {
				t.Fatal(err)
			}
			const path = "/plugins/version?kind=isolator&name=cgroups&version=1.1.0"
			expect := func(who cluster.Login, address, prefix string, status int, text string) {
				t.Helper()
				if r := cluster.Ask(t, http.MethodPost, address, prefix+path, "", nil, who.Header()...); r.Status != status || !strings.Contains(r.Body, text) {
					t.Errorf("%q at %s: got %d %s, want %d %s", who.Principal, address, r.Status, r.Body, status, text)
				}
			}
			expect(operator, c.Address, "/agents/"+agents.Slaves[0].ID, http.StatusConflict, "is a local program")
			expect(web, c.Address, "/agents/"+agents.Slaves[0].ID, http.StatusForbidden, "")
			expect(cluster.Login{}, c.Agents[0].Address, "", http.StatusForbidden, "")
		})
	}
}

// The status shows an agent's dead plugin. After a refused upgrade, a crash restarts the last good program.
func TestLastGoodPlugin(t *testing.T) {
	t.Parallel()
	s, dir := hobbled(t)
	c := cluster.Start(t, s)
	a := c.Agents[0]
	up := takeDown(t, c, a.Address, "isolator-cgroups")
	awaitText(t, func() string { return c.Mezzo("status").String() }, `(?s)exit status 1.*Healthy: +no.*isolator "cgroups" is .*mezzo plugin list --all`)
	up()
	mustPrint(t, c.Mezzo("status"), `^Healthy: +yes`)

	hide(t, dir, "isolator-cgroups")
	if err := os.Chmod(cluster.Write(t, dir, "isolator-cgroups", "#!/bin/sh\nexit 3\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	cluster.Write(t, a.Dir, "agent.hcl", c.AgentConfig(a))
	mustSay(t, c.Mezzo("plugin", "reload", "--agent", a.Address, "isolator", "cgroups"), 1, "plugin not reloaded")
	for range 2 {
		p := ready(t, a.Address, "isolator", 0)
		p.send(t, syscall.SIGKILL)
		ready(t, a.Address, "isolator", p.PID)
	}
	mustPrint(t, c.Mezzo("plugin", "list", "--all"), `master +allocator +drf .* isolator +cgroups .* ready .*the last good one runs`)
	mustPrint(t, c.Mezzo("run", "--", "echo works"), "works")
}

// The error of a refused reload quotes the configuration, which may hold secrets. Only the caller sees the quoted lines.
// The plugin list leaves them out, because tenants can read it.
func TestRefusedReloadKeepsSecrets(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	a := c.Agents[0]
	c.Site.Isolator = `config { tokn = "hunter2" }`
	cluster.Write(t, a.Dir, "agent.hcl", c.AgentConfig(a))
	mustSay(t, c.Mezzo("plugin", "reload", "--agent", a.Address, "isolator", "cgroups"), 1, "hunter2")
	if r := c.Mezzo("plugin", "list", "--all", "-o", "json"); !strings.Contains(r.Stdout, "tokn") || strings.Contains(r.Stdout, "hunter2") {
		t.Errorf("the list should have the error without its line: %s", r)
	}
}
