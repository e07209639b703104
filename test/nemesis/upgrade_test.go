//go:build linux

package nemesis

import (
	"context"
	"debug/elf"
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// nextRelease is today's source with a higher version.
type nextRelease struct{ bin, archive string }

func buildNextRelease(t *testing.T) nextRelease {
	t.Helper()
	dir := t.TempDir()
	next := nextRelease{filepath.Join(dir, "bin"), filepath.Join(dir, "mezzo_99.0.0_"+runtime.GOARCH+".tar.gz")}
	shell(t, "testdata/package.sh %q %q %q %q", cluster.Suite.Root, cluster.Suite.Bin, next.bin, next.archive)
	return next
}

// upgrade returns the fault in which an operator installs the release during other faults.
func (next nextRelease) upgrade() fault {
	cause := func(g *game, _ *machine, dice int) func() {
		o := &operation{game: g, name: "upgrade"}
		upgraded := o.operate(dice, func(ctx context.Context) error {
			_, err := o.run(ctx, next.archive, shortWatch)
			return err
		})
		if upgraded {
			g.bin.Store(&next.bin)
		}
		return nothing
	}
	return fault{name: "upgrade to the next release", cause: cause, reach: noMachine, order: alone}
}

// upgradeRelease follows docs/upgrade.md for the release, which can't receive programs. The operator installs them on each machine,
// masters first, and the command then restarts the job schedulers.
func (g *game) upgradeRelease(*machine, int) func() {
	for _, m := range leaderLast(g.leadingMaster(0)) {
		g.install(g.machines[m], "master", "agent")
	}
	g.install(g.machines[machines], "agent")
	g.bin.Store(&cluster.Suite.Bin)
	_, err := (&operation{game: g, name: "upgrade"}).run(g.t.Context())
	must(g.t, err)
	g.outdated = false
	return nothing
}

// programsWhole returns an error unless each running daemon is the very program that people have.
func (d *daemons) programsWhole() (err error) {
	for n, m := range d.machines {
		programs := map[string]string{"agent": "mezzod"}
		if d.hasMaster(n) {
			programs["master"], programs["jobs"] = "mezzod", "mezzo-jobs"
		}
		for daemon, program := range programs {
			running, readErr := buildID(m.path("/proc/" + m.read(machineDir+"/"+daemon+".pid") + "/exe"))
			if want, _ := buildID(filepath.Join(*d.bin.Load(), program)); readErr != nil || running != want {
				err = errors.Join(err, fmt.Errorf("the %s of %s doesn't run %s from %s", daemon, m.name, program, *d.bin.Load()), readErr)
			}
		}
	}
	return err
}

// buildID returns Go's hash of a program. That's faster than reading all of it.
func buildID(path string) (string, error) {
	program, err := elf.Open(path)
	if err != nil {
		return "", err
	}
	defer program.Close()
	id, err := program.Section(".note.go.buildid").Data()
	return string(id), err
}

func leaderLast(leader int) (order []int) {
	for i := range masters {
		order = append(order, (leader+i)%masters+1)
	}
	return order
}

// install replaces a machine's programs with the current build, writes the plugin lock files of the given daemons, and restarts those.
func (g *game) install(m *machine, daemons ...string) {
	m.bin = cluster.Suite.Bin
	m.do("bin=%q; %s", m.bin, mountPrograms)
	for _, daemon := range daemons {
		m.do("mezzo plugin lock $dir/%s.hcl", daemon)
	}
	for _, daemon := range daemons {
		g.restart(m, daemon)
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
