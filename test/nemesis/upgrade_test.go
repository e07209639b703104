//go:build linux

package nemesis

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// upgrade follows docs/upgrade.md: the masters, the agents, and then the job schedulers, one at a time and each leader last.
func (g *game) upgrade(*machine, int) func() {
	for _, m := range leaderLast(g.leadingMaster(0)) {
		g.install(g.machines[m], "master", "agent")
		g.restart(g.machines[m], "master")
	}
	g.install(g.machines[machines], "agent")
	for n := 1; n <= machines; n++ {
		g.restart(g.machines[n], "agent")
	}
	for _, m := range leaderLast(g.leadingScheduler(0)) {
		g.restart(g.machines[m], "jobs")
	}
	g.bin.Store(&cluster.Suite.Bin)
	g.outdated = false
	return nothing
}

func leaderLast(leader int) (order []int) {
	for i := range masters {
		order = append(order, (leader+i)%masters+1)
	}
	return order
}

// install replaces a machine's programs with the current build, and writes the plugin lock files of the given daemons.
func (g *game) install(m *machine, daemons ...string) {
	m.bin = cluster.Suite.Bin
	m.do("mount --bind %q /mnt", m.bin)
	for _, daemon := range daemons {
		m.do("mezzo plugin lock $dir/%s.hcl", daemon)
	}
}

// restart kills a daemon, and waits until its successor works.
func (g *game) restart(m *machine, daemon string) {
	pidFile := machineDir + "/" + daemon + ".pid"
	old, logged := m.read(pidFile), len(m.log(daemon))
	m.killDaemon(daemon)
	cluster.Within(g.t, recoveryTime, daemon+" is upgraded on "+m.name, func() error {
		time.Sleep(300 * time.Millisecond)
		switch pid := m.read(pidFile); {
		case pid == old || pid == "":
			return errors.New("it hasn't started")
		case daemon == "master":
			return g.admin.get(g.t.Context(), address(m.number, masterPort), "/health", nil)
		case daemon == "jobs":
			return g.admin.get(g.t.Context(), address(m.number, schedulerPort), "/health", nil)
		case !strings.Contains(m.log(daemon)[logged:], "registered with master"):
			return errors.New("it hasn't registered")
		}
		return nil
	})
}

// afterUpgrade wraps a workload whose rules the latest release breaks. If the cluster starts on that release, the workload
// waits until the cluster has been upgraded.
type afterUpgrade struct {
	workload

	game    *game
	started bool
}

func (a *afterUpgrade) start() {
	if !a.started && !a.game.outdated {
		a.started = true
		a.workload.start()
	}
}

func (a *afterUpgrade) whole(ctx context.Context, since time.Duration) error {
	if a.start(); !a.started {
		return nil
	}
	return a.workload.whole(ctx, since)
}

func (a *afterUpgrade) finish(ctx context.Context) error {
	if !a.started {
		return nil
	}
	return a.workload.finish(ctx)
}
