//go:build linux

package cgroups

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// holder is a container that keeps some memory in use.
type holder struct {
	*confined
	told <-chan isolator.Limitation
}

// newBoundedFixture returns a fixture with a root of its own, so that a test can limit the cgroup above the agent's.
func newBoundedFixture(t *testing.T) *fixture {
	t.Helper()
	return newFixture(t, func(c *Config) { c.Root = fmt.Sprintf("mezzo-%d-%s", os.Getpid(), path.Base(t.Name())) })
}

// borrowing prepares a container that requests the given number of megabytes, and has a limit of 300.
func (r *fixture) borrowing(id string, request int) *confined {
	r.t.Helper()
	s := r.spec(id, 1000, resource.Scalar(request*1000))
	s.Principal, s.Limits = id, map[string]resource.Limit{"mem": resource.Finite(300_000)}
	return r.prepare(s)
}

// holding starts a container with the given number of processes. The arguments "request" and "each" are in megabytes.
func (r *fixture) holding(id string, request, processes, each int) *holder {
	r.t.Helper()
	c := r.borrowing(id, request)
	h := &holder{c, c.watch(r.t.Context())}
	h.hold(processes, each)
	return h
}

func (h *holder) hold(processes, each int) {
	h.r.t.Helper()
	h.run(strings.Repeat(fmt.Sprintf("dd if=/dev/zero bs=%dM count=1 | sleep 1000 & ", each), processes) + "wait")
	g, _, _ := h.r.i.open(h.Container)
	until(h.r.t, h.ID+" has its memory", func() bool { return h.r.i.inUse(h.r.i.hierarchy.memory(g)) >= int64(processes*each)<<20 })
}

// leave sets a cgroup's memory limit just above its usage, leaving usage/part bytes free.
func (r *fixture) leave(g group, part int64) {
	r.t.Helper()
	folder := r.i.hierarchy.memory(g)
	r.limit(g, held(folder)+held(folder)/part)
}

func (r *fixture) limit(g group, bytes int64) {
	r.t.Helper()
	name := map[string]string{"version 1": "memory.limit_in_bytes", "version 2": "memory.max"}[wantedKind]
	if err := write(r.i.hierarchy.memory(g), name, bytes); err != nil {
		r.t.Fatal(err)
	}
}

func (r *fixture) agent() group { return group{root: r.config.Root, instance: r.instance} }

func (h *holder) wantRunning() {
	h.r.t.Helper()
	if g, _, _ := h.r.i.open(h.Container); h.r.i.isEnding(g) || len(h.told) > 0 || h.r.i.hierarchy.outOfMemory(g).kills > 0 {
		h.r.t.Errorf("%s was ended", h.ID)
	}
}

// The container named "greedy" must be killed, because it's the furthest above its request. Picking the largest process (as the
// kernel does) or the largest container would kill the container "large" instead, which is within its request.
func TestShortageEndsTheFurthestAboveItsRequest(t *testing.T) {
	for _, limited := range []string{"agent", "above"} {
		t.Run(limited, func(t *testing.T) {
			r := newBoundedFixture(t)
			spared := []*holder{r.holding("large", 120, 1, 100), r.holding("modest", 40, 1, 50)}
			greedy := r.holding("greedy", 10, 4, 10)
			r.leave(map[string]group{"agent": r.agent(), "above": {root: r.config.Root}}[limited], 32)
			l, _ := receive(t, greedy.told)
			if l.Reason != isolator.LimitationMemory || !strings.Contains(l.Message, "furthest above its request: it used 4") {
				t.Errorf("got %+v", l)
			}
			until(t, "the shortage is over without the agent", func() bool { return r.i.spareMemory(r.agent()) >= 0 })
			for _, h := range spared {
				h.wantRunning()
			}
		})
	}
}

func TestShortageSparesRequests(t *testing.T) {
	r := newBoundedFixture(t)
	h := r.holding("within", 120, 1, 100)
	r.leave(r.agent(), 32)
	if spare, freed := r.i.spareMemory(r.agent()), r.i.freeMemory(r.agent(), 0); spare >= 0 || freed > 0 {
		t.Errorf("with %d bytes to spare, %d were freed", spare, freed)
	}
	h.wantRunning()
}

// The test never calls Watch, as if the container had just started. So only the test's own calls to freeMemory can kill the container.
func TestShortageWaitsForMemoryThatComesBack(t *testing.T) {
	r := newBoundedFixture(t)
	h := &holder{confined: r.borrowing("new", 50)}
	h.hold(1, 100)
	r.leave(r.agent(), 32)
	if freed := r.i.freeMemory(r.agent(), 20<<20); freed > 0 {
		t.Errorf("%d more bytes were freed", freed)
	}
	if freed := r.i.freeMemory(r.agent(), 0); freed < 100<<20 {
		t.Fatalf("%d bytes were freed", freed)
	}
	if err := h.command.Wait(); err == nil {
		t.Error("the container wasn't killed")
	}
}

func TestCachedFilesAreNoShortage(t *testing.T) {
	dir := t.TempDir()
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil || fs.Blocks == 0 || fs.Type == unix.TMPFS_MAGIC {
		if os.Getenv("CI") != "" {
			t.Fatal("this needs a temporary folder on a disk: set TMPDIR")
		}
		t.Skip("this needs a temporary folder on a disk: set TMPDIR")
	}
	r := newBoundedFixture(t)
	h := r.borrowing("writer", 32)
	h.watch(t.Context())
	r.limit(r.agent(), 128<<20)
	h.run("dd if=/dev/zero of=" + filepath.Join(dir, "file") + " bs=1M count=200 conv=fsync")
	if err := h.command.Wait(); err != nil || r.i.spareMemory(r.agent()) < 64<<20 {
		t.Errorf("got %v, and %d bytes to spare", err, r.i.spareMemory(r.agent()))
	}
}

func TestKernelKillBelowTheLimit(t *testing.T) {
	t.Parallel()
	for peak, want := range map[uint64]string{100 << 20: "The machine ran out of memory", 2047 << 20: "Memory limit exceeded"} {
		report := memoryReport{kills: 1, used: &peak, limit: new(uint64(2 << 30))}
		if got := report.limitation().Message; !strings.HasPrefix(got, want) {
			t.Errorf("with a peak of %d bytes: %s", peak, got)
		}
	}
}
