//go:build linux

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// Plugins are replaced while tasks are running. No task is lost, and no resources are offered twice.
func TestReload(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Run(cluster.Sleeper("runs-on"), cluster.Shell("greedy-later", newGateIn(c.Dir).wait()+`x=$(head -c 200000000 /dev/zero | tr '\0' x); echo ${#x}`))
	stay := cluster.ProcessesOf(t, f.Await("runs-on", mesos.TaskState_TASK_RUNNING))
	held := f.Offer(nil)
	for round := range 2 {
		for _, one := range []struct{ kind, name, address string }{
			{"allocator", "drf", c.Address}, {"authorizer", "opa", c.Address}, {"isolator", "cgroups", a.Address},
		} {
			before := ready(t, one.address, one.kind, 0)
			args := []string{"plugin", "reload", one.kind, one.name}
			if one.kind == "isolator" {
				args = append(args, "--agent", a.Address)
			}
			if r := c.Mezzo(args...); r.Status != 0 || !strings.Contains(r.Stdout, "Reloaded ") {
				t.Fatalf("%v: %s", args, r)
			}
			now := ready(t, one.address, one.kind, before.PID)
			if now.Restarts != before.Restarts {
				t.Errorf("a reload counts as a restart: %+v", now)
			}
			gone(t, []int{before.PID})
		}
		if held != nil { // an offer of before is as good as ever
			if err := f.Accept(held, cluster.Shell("on-an-old-offer", "exit 0")); err != nil {
				t.Fatal(err)
			}
			f.End("on-an-old-offer", "STARTING RUNNING FINISHED")
			held = nil
		}
		id := fmt.Sprintf("after-%d", round)
		f.Launch(cluster.Shell(id, "exit 0"))
		f.End(id, "STARTING RUNNING FINISHED")
	}
	allSame(t, stay)
	for dir, plugins := range map[string]int{c.MasterRuntime(): 2, "/run/mezzo/" + a.Instance() + ".plugins": 2} {
		if left, err := os.ReadDir(dir); err != nil || len(left) != plugins {
			t.Errorf("%s holds the sockets of %d plugins, and has %v %v", dir, plugins, left, err)
		}
	}
	newGateIn(c.Dir).open(t)
	if s := f.End("greedy-later", "STARTING RUNNING FAILED"); s.GetReason() != mesos.TaskStatus_REASON_CONTAINER_LIMITATION_MEMORY {
		t.Errorf("a limit after reloads: %s, %s", s.GetReason(), s.GetMessage())
	}
	f.Kill("runs-on", 0)
	f.End("runs-on", "STARTING RUNNING KILLED")
	checkWholeOffers(t, f, 1)
	if r := c.Mezzo("plugin", "reload", "allocator", "nobody"); r.Status != 1 || !strings.Contains(r.Stderr, "nobody") {
		t.Errorf("reload of an unknown plugin: %s", r)
	}
}

// If a reload fails, the old process continues, and the error has the line of the mistake.
func TestReloadFails(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	f := cluster.Subscribe(t, c)
	before := ready(t, c.Address, "allocator", 0)
	config := filepath.Join(c.Dir, "master.hcl")
	good, err := os.ReadFile(config)
	if err != nil {
		t.Fatal(err)
	}
	cluster.Write(t, c.Dir, "master.hcl", strings.Replace(string(good), `plugin "allocator" "drf" {`, "plugin \"allocator\" \"drf\" {\n  config {\n    fairness_excluded = []\n  }", 1))
	mustSay(t, c.Mezzo("plugin", "reload", "allocator", "drf"), 1, "master.hcl:", "fairness_excluded", "fairness_exclude")
	if now := ready(t, c.Address, "allocator", 0); now.PID != before.PID {
		t.Errorf("it was %+v, now %+v", before, now)
	}
	cluster.Write(t, c.Dir, "master.hcl", string(good))
	f.Launch(cluster.Shell("after", "exit 0"))
	f.End("after", "STARTING RUNNING FINISHED")
	var refused *cluster.RefusalError
	if err := f.Send(&scheduler.Call{Type: scheduler.Call_ACCEPT.Enum()}); !errors.As(err, &refused) {
		t.Errorf("a bad call: %v", err)
	}
}

// SIGHUP restarts the plugins with their current programs and configuration. An invalid configuration is rejected.
func TestHangup(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Run(cluster.Sleeper("runs-on"))
	stay := cluster.ProcessesOf(t, f.Await("runs-on", mesos.TaskState_TASK_RUNNING))
	before := map[string]int{}
	for _, kind := range []string{"allocator", "authorizer"} {
		before[kind] = ready(t, c.Address, kind, 0).PID
	}
	isolator := ready(t, a.Address, "isolator", 0).PID
	c.Master.Signal(syscall.SIGHUP)
	a.Signal(syscall.SIGHUP)
	for kind, pid := range before {
		before[kind] = ready(t, c.Address, kind, pid).PID
	}
	ready(t, a.Address, "isolator", isolator)
	config := filepath.Join(c.Dir, "master.hcl")
	good, err := os.ReadFile(config)
	if err != nil {
		t.Fatal(err)
	}
	cluster.Write(t, c.Dir, "master.hcl", "master {{\n")
	c.Master.Signal(syscall.SIGHUP)
	cluster.Eventually(t, "the mistake is logged", func() error {
		if !strings.Contains(c.Master.Output(), "master.hcl:1:") {
			return errNotYet("it is not")
		}
		return nil
	})
	for kind, pid := range before {
		if now := ready(t, c.Address, kind, 0).PID; now != pid {
			t.Errorf("the %s was replaced", kind)
		}
	}
	cluster.Write(t, c.Dir, "master.hcl", string(good))
	f.Launch(cluster.Shell("after", "exit 0"))
	f.End("after", "STARTING RUNNING FINISHED")
	allSame(t, stay)
	f.Kill("runs-on", 0)
	f.End("runs-on", "STARTING RUNNING KILLED")
}
