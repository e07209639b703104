//go:build linux

package upgrade

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// upgrade is a cluster that starts out on the old release, together with its workloads.
type upgrade struct {
	*site

	image string
	tasks *tasks
	jobs  []*jobs
	load  *load
	// answers holds the output of the old release's commands from before the upgrade.
	answers map[string]string
}

// TestUpgrade upgrades a busy cluster in the documented order. Until the last stage, the new daemons run the old plugins.
func TestUpgrade(t *testing.T) {
	u := &upgrade{image: serveImage(t)}
	u.site = startSite(t)
	admin := u.as(operator, u.release)
	says(t, admin.mezzo("quota", "set", "eng", "--limit", "cpus:7"))
	says(t, admin.mezzo("weights", "set", "eng/web", "2"))
	says(t, admin.mezzo("reserve", "agent1", "disk:10", "--role", "eng/web"))
	says(t, admin.mezzo("volumes", "create", "agent1", "orders", "10", "--role", "eng/web"))
	u.tasks = startTasks(u.site, u.image)
	u.jobs = []*jobs{startJobs(u.site, team, u.image), startJobs(u.site, operator, u.image)}
	u.answers = u.ask()
	u.load = startLoad(u.site, u.image)

	u.upgradeMasters()
	for _, a := range u.Agents {
		u.upgradeAgent(a)
	}
	u.stage("the job scheduler", func() { replace(u.site.jobs.Daemon, nil) })
	u.stage("the plugins", u.replacePlugins)

	u.tasks.finish()
	for _, j := range u.jobs {
		j.update()
	}
	u.load.stop()
	t.Logf("the load has finished %d tasks; %d failed during restarts", u.load.finished.Load(), u.load.refused.Load())
}

// replace stops a daemon, calls between if it isn't nil, and starts the daemon again with the new binary.
func replace(d *cluster.Daemon, between func()) {
	d.End(syscall.SIGTERM)
	if between != nil {
		between()
	}
	d.Bin = cluster.Suite.Bin
	d.Start()
}

// stage upgrades one part of the cluster under load. Everything that was running must keep running, and new tasks must start.
func (u *upgrade) stage(what string, change func()) {
	t := u.T
	t.Log("upgrading", what)
	u.load.disturb(change)
	u.tasks.check()
	for _, j := range u.jobs {
		j.check()
	}
	if now := u.ask(); !maps.Equal(now, u.answers) {
		t.Errorf("the release's commands printed\n%q\nand now print\n%q", u.answers, now)
	}
	if u.leader().Bin != u.release { // we don't promise that the new CLI works with old masters
		says(t, u.as(team, cluster.Suite.Bin).mezzo(teamRun("id -u")...), "65534\n")
		says(t, u.as(team, cluster.Suite.Bin).mezzo(teamRun("echo done", "--image", u.image)...), "done\n")
	}
	if t.Failed() {
		t.Fatalf("after upgrading %s", what)
	}
}

// ask uses the old release's `mezzo` command to collect output that an upgrade must not change. It runs new tasks and a
// new job to get that output.
func (u *upgrade) ask() map[string]string {
	t, admin, member := u.T, u.as(operator, u.release), u.as(team, u.release)
	answers := map[string]string{"secrets": says(t, member.mezzo("job", "secret", "list"), "token")}
	for _, a := range u.Agents {
		there := "--constraint=hostname=" + a.Name
		answers["team on "+a.Name] = says(t, member.mezzo(teamRun("id -u", there, "--image", u.image)...))
		answers["operator on "+a.Name] = says(t, admin.mezzo("run", there, "--image", u.image, "--", "id -u"))
		answers["root on "+a.Name] = fmt.Sprint(member.mezzo("run", there, "--role", "eng/web", "--user", "root", "--", "true").Status != 0)
	}
	says(t, member.mezzo("job", "run", cluster.Write(t, u.Dir, "once.hcl", `job "once" {
		type = "batch"
		task { command = "true" }
	}`)))
	says(t, member.mezzo("job", "stop", "--purge", "once"))

	var agents cluster.Slaves
	var weights any
	recorded.Must(t, u.Get("/slaves", &agents), u.Get("/weights", &weights))
	for _, a := range agents.Slaves {
		answers[fmt.Sprint("agent at ", a.Port)] = a.ID
	}
	answers["weights"] = fmt.Sprint(weights)
	says(t, admin.mezzo("quota", "eng"), "7")
	says(t, admin.mezzo("volumes"), "orders")
	says(t, member.mezzo("ps"), "persistent-entered")
	return answers
}

func (u *upgrade) leader() *master {
	return u.masters[slices.IndexFunc(u.masters, func(m *master) bool { return m.address == u.Address })]
}

// upgradeMasters upgrades one master at a time, and the leader last.
func (u *upgrade) upgradeMasters() {
	leader := u.leader()
	one := func(m *master) {
		replace(m.Daemon, nil)
		cluster.Eventually(u.T, m.Name+" answers", func() error { return cluster.GetJSON(m.address, "/version", nil) })
		u.awaitMasters(len(u.masters))
	}
	u.stage("the followers", func() {
		for _, m := range u.masters {
			if m != leader {
				one(m)
			}
		}
	})
	u.stage("the leader", func() { one(leader) })
}

// upgradeAgent upgrades an agent. It ends some tasks while the agent is down, and checks that their exits are still reported.
func (u *upgrade) upgradeAgent(a *cluster.Agent) {
	u.stage(a.Name, func() {
		var ended []string
		before := u.Registered(a)
		replace(a.Daemon, func() { ended = u.tasks.endUnwatched(a) })
		cluster.Eventually(u.T, a.Name+" registers again", func() error {
			if u.Registered(a) <= before {
				return fmt.Errorf("it registered at %f", before)
			}
			return nil
		})
		for _, id := range ended {
			u.tasks.exited(id)
		}
	})
}

// replacePlugins installs the new plugins, and makes the running daemons reload them.
func (u *upgrade) replacePlugins() {
	u.installPlugins(cluster.Suite.Bin)
	sums := map[string]string{}
	for _, name := range append([]string{"isolator-linux"}, plugins...) { // upgraded agents load isolator-linux automatically
		sums[name] = cluster.Checksum(u.T, filepath.Join(cluster.Suite.Bin, name))
	}
	reload := func(d *cluster.Daemon, address string) {
		says(u.T, run(cluster.Suite.Bin, nil, "", "plugin", "lock", d.Args[1]))
		d.Signal(syscall.SIGHUP)
		cluster.Within(u.T, 4*cluster.Timeout, d.Name+" runs today's plugins", func() error {
			var list []struct{ Kind, Name, State, SHA256 string }
			if err := cluster.GetJSON(address, "/plugins", &list, operator.Header()...); err != nil || len(list) == 0 {
				return errors.Join(err, errors.New("it lists none"))
			}
			for _, p := range list {
				if p.State != "ready" || p.SHA256 != sums[p.Kind+"-"+p.Name] {
					return fmt.Errorf("%+v\n%s", p, strings.Join(aboutPlugins.FindAllString(d.Output(), -1), "\n"))
				}
			}
			return nil
		})
	}
	for _, a := range u.Agents {
		reload(a.Daemon, a.Address)
	}
	for _, m := range u.masters {
		reload(m.Daemon, m.address)
	}
}

var aboutPlugins = regexp.MustCompile(`msg="(plugin|configuration) .*`)
