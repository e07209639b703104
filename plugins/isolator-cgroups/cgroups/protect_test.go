//go:build linux && cgroups2

package cgroups

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// When the machine runs short of memory, the kernel spares a container that uses no more than it requested, until there's
// nothing else to reclaim. Once the kernel does reclaim from that container, it counts a "low" event.
func TestV2RequestIsProtected(t *testing.T) {
	t.Parallel()
	machine := fmt.Sprintf("machine-%d", os.Getpid()) // stands in for the root cgroup, so that other tests keep their memory
	root := filepath.Join("/sys/fs/cgroup", machine, "mezzo")
	t.Cleanup(func() { _, _ = unix.Rmdir(root), unix.Rmdir(filepath.Dir(root)) })
	own := func(c *Config) { c.Root = machine + "/mezzo" }
	r, neighbor := newFixture(t, own), newFixture(t, own)
	c, standalone, other := r.prepareFor("shop", "web", 64_000), r.prepare(r.spec("standalone", 100, 32_000)), neighbor.prepareFor("shop", "web", 128_000)
	check := func(agent, all int64) {
		t.Helper()
		if got := [2]int64{count(filepath.Join(root, r.instance), "memory.low") >> 20, count(root, "memory.low") >> 20}; got != [2]int64{agent, all} {
			t.Errorf("the agent and all agents have %v MiB, want %d and %d", got, agent, all)
		}
	}
	check(96, 224)
	c.run("exec sleep 1000")
	folder := c.plan.CgroupPaths[0]
	until(t, "the container has memory", func() bool { return count(folder, "memory.current") > 0 })
	if err := writeText(filepath.Dir(root), "memory.reclaim", "1G"); !errors.Is(err, unix.EAGAIN) {
		t.Errorf("reclaim more than there is: %v", err)
	}
	if table(folder, "memory.events")["low"] == 0 {
		t.Error("the kernel hasn't protected the container")
	}
	standalone.clean()
	check(64, 192)
	other.clean()
	check(64, 64)

	// Earlier releases leave memory.low at 0 on these cgroups.
	if err := errors.Join(write(root, "memory.low", 0), write(filepath.Join(root, r.instance), "memory.low", 0)); err != nil {
		t.Fatal(err)
	}
	r.recover(c.Container)
	check(64, 64)
}
