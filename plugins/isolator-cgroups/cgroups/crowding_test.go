//go:build linux

package cgroups

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// With strict_pids, the machine keeps a quarter of its IDs, even if each process of the containers keeps three in use.
func TestReserveOfProcessIDs(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ ids, threads, want int64 }{{32768, 192000, 8190}, {4194304, 192000, 144000}, {0, 0, 0}} {
		if got := (Config{StrictPids: true}).togetherPids(c.ids, c.threads); got != c.want {
			t.Errorf("%d IDs and %d threads: containers can have %d, want %d", c.ids, c.threads, got, c.want)
		}
	}
}

// One principal can't take nearly all processes with small tasks. Larger tasks of others stay, even if they exceed their share, too.
func TestCrowding(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	r.i.machine = 1 << 50 // so nobody has a share
	start := func(id, principal string, processes int) <-chan isolator.Limitation {
		s := r.spec(id, 1000, 64_000)
		s.Principal, s.Framework = principal, id
		c := r.prepare(s)
		c.run(fmt.Sprintf("for n in $(seq %d); do sleep 1000 & done; exec sleep 1000", processes-1))
		until(t, "the processes run", func() bool {
			pid := fmt.Sprint("/proc/", c.command.Process.Pid)
			return read(pid, "comm") == "sleep"
		})
		return c.watch(t.Context())
	}
	spared := []<-chan isolator.Limitation{start("shop", "shop", 10), start("small", "mallory", 3), start("medium", "mallory", 6)}
	large := start("large", "mallory", 8)
	parent := group{root: r.config.Root, instance: r.instance}.parent()
	until(t, "all are watched", func() bool {
		r.i.mu.Lock()
		defer r.i.mu.Unlock()
		return len(r.i.members[parent]) == 4
	})
	spared = append(spared, start("other", "other", 4))
	if err := write(r.i.hierarchy.pids(parent), "pids.max", 40); err != nil {
		t.Fatal(err)
	}
	if l, _ := receive(t, large); !strings.Contains(l.Message, "the tasks of mallory have 17 more than their share. This one has 8") {
		t.Errorf("got %+v", l)
	}
	for n, watch := range spared {
		if len(watch) > 0 {
			t.Errorf("container %d: %+v", n, <-watch)
		}
	}
}

// An executor's share depends on what it requests now, even if it shrank before it was watched, or before the plugin restarted.
func TestCrowdingAfterShrinking(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		r := newFixture(t, strictPids)
		c := r.shrunk("mallory")
		if restart {
			r.recover(c.Container)
		}
		if !r.crowd(c) {
			t.Errorf("restart %v: the container has kept the share of its ended task", restart)
		}
	}
}

// During a reload, the old process of the plugin can prepare a container that the new one hasn't been told about. It still has its share.
func TestCrowdingAfterReload(t *testing.T) {
	t.Parallel()
	r := newFixture(t, strictPids)
	c := r.prepareFor("shop", "large", resource.Scalar(r.i.machine>>20*1000))
	r.restart()
	if r.crowd(c) {
		t.Error("the container was ended, although it's within its share")
	}
}

func strictPids(c *Config) { c.StrictPids = true }

func TestLonePrincipalKeepsItsProcesses(t *testing.T) {
	t.Parallel()
	if got := (Config{}).togetherPids(32768, 192000); got != 24576 {
		t.Errorf("containers can have %d of 32768 IDs, want three quarters", got)
	}
	if r := newFixture(t); r.crowd(r.shrunk("shop")) {
		t.Error("the container was ended, although nobody else needs processes")
	}
	if r := newFixture(t); !r.crowdBy(r.shrunk("shop"), 3) {
		t.Error("the container has left no process for another tenant's first task")
	}
}

// crowd has a container use 10 of 12 processes, and reports whether the isolator ends it for that.
func (r *fixture) crowd(c *confined) bool { return r.crowdBy(c, 1) }

// crowdBy is like crowd, with a count that is so far above three quarters of the limit.
func (r *fixture) crowdBy(c *confined, lacking int64) bool {
	t := r.t
	t.Helper()
	c.run("for n in $(seq 9); do sleep 1000 & done; exec sleep 1000")
	until(t, "the processes run", func() bool { return read(fmt.Sprint("/proc/", c.command.Process.Pid), "comm") == "sleep" })
	watch, parent := c.watch(t.Context()), group{root: r.config.Root, instance: r.instance}.parent()
	watched := func() bool {
		r.i.mu.Lock()
		defer r.i.mu.Unlock()
		return len(r.i.members[parent]) > 0
	}
	until(t, "it's watched", watched)
	if r.i.makeRoom(parent, 12, lacking); watched() {
		return false
	}
	_, ended := receive(t, watch)
	return ended
}
