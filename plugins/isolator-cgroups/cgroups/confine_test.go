//go:build linux

package cgroups

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// The tests in this file run with both versions of cgroups. For version 2 they run in a virtual machine, with the build
// tag cgroups2.

func TestOutOfMemory(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	c := r.prepare(r.spec("oom", 100, 32000))
	told := c.watch(t.Context())
	c.run("tail /dev/zero; sleep 1000") // the shell survives its child
	l, ok := receive(t, told)
	if !ok {
		t.Fatal("the watch ended")
	}
	mem := given(t, 0, 32000, false)
	if l.Reason != isolator.LimitationMemory || l.Limit != 32<<20 || l.Used < 16<<20 || !l.Resources.Equal(mem) {
		t.Errorf("got limitation %+v", l)
	}
	for _, part := range []string{"Memory limit exceeded: Requested: 32MB Maximum Used: ", "\nMEMORY STATISTICS: \n", "pgfault "} {
		if !strings.Contains(l.Message, part) {
			t.Errorf("got message %q, want it to contain %q", l.Message, part)
		}
	}
	c.clean()
	if _, ok := receive(t, told); ok {
		t.Error("the limitation was reported twice")
	}
}

func TestSurviveOutOfMemory(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	spec := r.spec("survive", 100, 32000)
	spec.Labels = map[string]string{surviveLabel: "true"}
	c := r.prepare(spec)
	told := c.watch(t.Context())
	c.run("tail /dev/zero; sleep 1000")
	g := group{root: r.config.Root, instance: r.instance, id: "survive"}
	until(t, "the kill", func() bool { return r.i.hierarchy.outOfMemory(g).kills > 0 })
	if l := r.i.checkMemory(g, handle{SurviveOOM: true}); l != nil {
		t.Errorf("got limitation %+v while it runs, want none", l)
	}
	c.clean()
	if l, ok := receive(t, told); !ok || l.Reason != isolator.LimitationMemory {
		t.Errorf("got limitation %+v at its end, want one for memory", l)
	}
}

// A container that runs out of memory while nobody watches it is reported later.
func TestOutOfMemoryBetween(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	c := r.prepare(r.spec("between", 100, 32000))
	c.run("tail /dev/zero; echo; sleep 1000")
	g := group{root: r.config.Root, instance: r.instance, id: "between"}
	until(t, "the kill", func() bool { return r.i.hierarchy.outOfMemory(g).kills > 0 })
	r.restart()
	if unknown, err := r.i.Recover(t.Context(), isolator.RecoverRequest{Instance: r.instance, Containers: []isolator.Container{c.Container}}); err != nil || len(unknown) > 0 {
		t.Fatal(unknown, err)
	}
	if _, ok := receive(t, c.watch(t.Context())); !ok {
		t.Error("Watch didn't report the limitation")
	}
	// A Watch after the container's end reports it, too.
	c.clean()
	if l, ok := receive(t, c.watch(t.Context())); !ok || l.Reason != isolator.LimitationMemory {
		t.Error("Watch didn't report the limitation after the container's end")
	}
}

// The limitation is reported even if Cleanup is the first to notice it.
func TestOutOfMemoryAtTheEnd(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	for n := range 5 {
		c := r.prepare(r.spec("end"+strconv.Itoa(n), 1000, 32000))
		told := c.watch(t.Context())
		c.run("exec tail /dev/zero")
		_ = c.command.Wait()
		c.clean()
		if _, ok := receive(t, told); !ok {
			t.Fatal("Watch didn't report the limitation")
		}
	}
}

func TestNoLimitation(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	c := r.prepare(r.spec("none", 100, 32000))
	told := c.watch(t.Context())
	c.run("true")
	_ = c.command.Wait()
	c.clean()
	if l, ok := receive(t, told); ok {
		t.Errorf("got limitation %+v, want none", l)
	}
	ctx, stop := context.WithCancel(t.Context())
	c = r.prepare(r.spec("ends", 100, 32000))
	told = c.watch(ctx)
	stop()
	if l, ok := receive(t, told); ok {
		t.Errorf("got limitation %+v, want none", l)
	}
	err := r.i.Watch(t.Context(), isolator.WatchRequest{Container: isolator.Container{ID: "unknown", Instance: r.instance}}, nil)
	if sdk.CodeOf(err) != sdk.NotFound {
		t.Error(err)
	}
	if len(r.i.records) > 1 {
		t.Errorf("got %d remaining records, want at most 1", len(r.i.records))
	}
}

func TestPids(t *testing.T) {
	t.Parallel()
	r := newFixture(t, func(c *Config) { c.PidsLimit = 20 })
	c := r.prepare(r.spec("bomb", 100, 64000))
	c.run("b() { b | b & }; b; sleep 1000")
	until(t, "the limit is reached", func() bool {
		for line := range strings.Lines(c.file("pids", "pids.events")) {
			if n, ok := strings.CutPrefix(line, "max "); ok && strings.TrimSpace(n) != "0" {
				return true
			}
		}
		return false
	})
	if n, err := strconv.Atoi(c.file("pids", "pids.current")); err != nil || n > 20+initThreadsV2 {
		t.Error(n, err)
	}
	usage, err := r.i.Usage(t.Context(), isolator.UsageRequest{Containers: []isolator.Container{c.Container}})
	if err != nil || usage["bomb"].Processes == nil || usage["bomb"].Threads == nil {
		t.Error(usage, err)
	}
	c.clean() // while processes keep forking
	if left := r.left(); len(left) > 0 {
		t.Error(left)
	}
}

func TestUsage(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	spec := r.spec("busy", 500, 64000)
	spec.Limits = map[string]resource.Limit{"cpus": resource.Finite(100)} // low enough to be reached on a busy machine
	busy, idle := r.prepare(spec), r.prepare(r.spec("idle", 100, 32000))
	busy.run("x=$(yes | head -c 1000000); while :; do :; done")
	var u isolator.Usage
	defer func() {
		if t.Failed() {
			t.Logf("%v s, throttled %d times, %d bytes", *u.CPUsUserTimeSecs, *u.CPUsNrThrottled, *u.MemRSSBytes)
		}
	}()
	until(t, "the container uses CPU time and memory", func() bool {
		usage, err := r.i.Usage(t.Context(), isolator.UsageRequest{Containers: []isolator.Container{busy.Container, idle.Container, {ID: "unknown", Instance: r.instance}}})
		if err != nil || len(usage) != 2 {
			t.Fatal(usage, err)
		}
		u = usage["busy"]
		if *u.MemTotalBytes < *u.MemRSSBytes {
			return false // the kernel updates them at different times
		}
		return *u.CPUsUserTimeSecs > 0.05 && *u.CPUsNrThrottled > 0 && *u.MemRSSBytes > 1_000_000 && *u.Processes == 1 && *u.Threads == 1 // only the shell
	})
	if *u.MemLimitBytes != 64<<20 || *u.CPUsLimit != 0.1 || *u.CPUsSoftLimit != 0.5 {
		t.Errorf("got limits %d %v %v", *u.MemLimitBytes, *u.CPUsLimit, *u.CPUsSoftLimit)
	}
	// If the kernel has no soft limits, the plugin reports none, and the agent shows what the task asked for.
	if soft := hasSoftLimits(t); soft != (u.MemSoftLimitBytes != nil) || soft && *u.MemSoftLimitBytes != 64<<20 {
		t.Errorf("got the soft limit %v, and the kernel has them: %t", u.MemSoftLimitBytes, soft)
	}
	if u.Timestamp.IsZero() {
		t.Error("the usage has no timestamp")
	}
	status, err := r.i.Status(t.Context(), isolator.StatusRequest{Containers: []isolator.Container{busy.Container, {ID: "unknown", Instance: r.instance}}})
	if err != nil || len(status) != 1 || !slices.Equal(status["busy"].CgroupPaths, busy.plan.CgroupPaths) {
		t.Error(status, err)
	}
}

func TestRecover(t *testing.T) {
	t.Parallel()
	r, other := newFixture(t), newFixture(t)
	known, lost := r.prepare(r.spec("known", 100, 32000)), r.prepare(r.spec("lost", 100, 32000))
	foreign := other.prepare(other.spec("lost", 100, 32000))
	lost.run("sleep 1000")
	foreign.run("sleep 1000")
	r.restart()
	unknown, err := r.i.Recover(t.Context(), isolator.RecoverRequest{Instance: r.instance, Containers: []isolator.Container{known.Container}})
	if err != nil || len(unknown) != 1 || unknown[0].ID != "lost" || unknown[0].Instance != r.instance {
		t.Fatal(unknown, err)
	}
	if err := lost.command.Process.Signal(syscall.Signal(0)); err != nil {
		t.Error("Recover killed a process:", err)
	}
	if err := r.i.Cleanup(t.Context(), isolator.CleanupRequest{Container: unknown[0]}); err != nil {
		t.Fatal(err)
	}
	_ = lost.command.Wait()
	if err := foreign.command.Process.Signal(syscall.Signal(0)); err != nil {
		t.Error("another agent's container was killed:", err)
	}
	if len(other.left()) == 0 {
		t.Error("another agent's cgroups were removed")
	}
	known.clean()
	known.clean() // succeeds again, even after a restart
	r.restart()
	known.clean()
	if left := r.left(); len(left) > 0 {
		t.Error(left)
	}
}

// Containers are found and cleaned up after the operator has changed the root.
func TestRootChanged(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	c, lost := r.prepare(r.spec("old-root", 100, 32000)), r.prepare(r.spec("old-lost", 100, 32000))
	r.config.Root = "mezzo/other"
	r.restart()
	unknown, err := r.i.Recover(t.Context(), isolator.RecoverRequest{Instance: r.instance, Containers: []isolator.Container{c.Container}})
	if err != nil || len(unknown) != 1 || unknown[0].ID != lost.ID {
		t.Fatal(unknown, err)
	}
	for _, x := range []isolator.Container{c.Container, unknown[0]} {
		if err := r.i.Cleanup(t.Context(), isolator.CleanupRequest{Container: x}); err != nil {
			t.Error(err)
		}
	}
	r.config.Root = "mezzo"
	if left := r.left(); len(left) > 0 {
		t.Error(left)
	}
}

func TestNestedCgroups(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	c := r.prepare(r.spec("nested", 100, 64000))
	c.run("sleep 1000")
	for _, folder := range c.plan.CgroupPaths { // tasks that run as root can do this
		if err := os.MkdirAll(filepath.Join(folder, "a/b"), 0o755); err != nil {
			t.Fatal(err)
		}
		pid := strconv.Itoa(c.command.Process.Pid)
		if err := os.WriteFile(filepath.Join(folder, "a/b/cgroup.procs"), []byte(pid), 0); err != nil {
			t.Fatal(err)
		}
	}
	c.clean()
}

// A nested container can be confined together with its parent, which survives its cleanup.
func TestSharedCgroups(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	parent := r.prepare(r.spec("parent", 100, 64000))
	parent.run("exec sleep 1000")
	above := "parent"
	for _, id := range []string{"child", "grandchild"} {
		spec := r.spec(id, 0, 0)
		spec.ShareCgroups, spec.Container.Parent = true, above
		c := r.prepare(spec)
		if !slices.Equal(c.plan.CgroupPaths, parent.plan.CgroupPaths) {
			t.Errorf("%s has the cgroups %v, want %v", id, c.plan.CgroupPaths, parent.plan.CgroupPaths)
		}
		if !c.plan.Passive || parent.plan.Passive {
			t.Errorf("%s is passive: %t; its parent: %t", id, c.plan.Passive, parent.plan.Passive)
		}
		c.run("exec sleep 1000")
		r.restart()
		if unknown, err := r.i.Recover(t.Context(), isolator.RecoverRequest{Instance: r.instance, Containers: []isolator.Container{parent.Container, c.Container}}); err != nil || len(unknown) > 0 {
			t.Error(unknown, err)
		}
		if usage, err := r.i.Usage(t.Context(), isolator.UsageRequest{Containers: []isolator.Container{c.Container}}); err != nil || len(usage) > 0 {
			t.Errorf("%s has the usage %v, %v", id, usage, err)
		}
		above = id
		defer func() {
			c.clean()
			if running := parent.file("memory", "cgroup.procs"); !strings.Contains(running+"\n", strconv.Itoa(parent.command.Process.Pid)+"\n") {
				t.Errorf("the parent was killed, and only %q is running", running)
			}
		}()
	}
	spec := r.spec("orphan", 0, 0)
	spec.ShareCgroups, spec.Container.Parent = true, "nobody"
	if _, err := r.i.Prepare(t.Context(), spec); sdk.CodeOf(err) != sdk.FailedPrecondition {
		t.Error(err)
	}
}

func TestPrepareTwice(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	first, second := r.prepare(r.spec("twice", 100, 32000)), r.prepare(r.spec("twice", 100, 32000))
	if !slices.Equal(first.plan.CgroupPaths, second.plan.CgroupPaths) {
		t.Error(first.plan, second.plan)
	}
}

// Many containers come and go at once, so their parent cgroups are created and removed all the time.
func TestMany(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	done := make(chan error, 40)
	for n := range cap(done) {
		go func() {
			spec := isolator.Spec{Container: isolator.Container{ID: "m" + strconv.Itoa(n), Instance: r.instance}}
			for range 10 {
				_, err := r.i.Prepare(t.Context(), spec)
				if err != nil && sdk.CodeOf(err) != sdk.Aborted {
					done <- err
					return
				}
				if err := r.i.Cleanup(t.Context(), isolator.CleanupRequest{Container: spec.Container}); err != nil {
					done <- err
					return
				}
			}
			done <- nil
		}()
	}
	for range cap(done) {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}

func TestBadNames(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	for _, c := range []isolator.Container{
		{ID: "..", Instance: r.instance}, {ID: "a/b", Instance: r.instance}, {ID: "", Instance: r.instance}, {ID: "x", Instance: "../y"},
	} {
		if _, err := r.i.Prepare(t.Context(), isolator.Spec{Container: c}); sdk.CodeOf(err) != sdk.InvalidArgument {
			t.Errorf("%+v: Prepare: got error %v, want InvalidArgument", c, err)
		}
		if err := r.i.Cleanup(t.Context(), isolator.CleanupRequest{Container: c}); sdk.CodeOf(err) != sdk.InvalidArgument {
			t.Errorf("%+v: Cleanup: got error %v, want InvalidArgument", c, err)
		}
	}
	future := isolator.Container{ID: "x", Instance: r.instance, Handle: isolator.Handle{HandleVersion: 99, Data: []byte("{}")}}
	if err := r.i.Cleanup(t.Context(), isolator.CleanupRequest{Container: future}); sdk.CodeOf(err) != sdk.FailedPrecondition || !strings.Contains(err.Error(), "99") {
		t.Error(err)
	}
}

func TestOOMScoreIsSet(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	spec := r.spec("burst", 100, 64000)
	spec.Limits = map[string]resource.Limit{"mem": resource.Infinite()}
	c := r.prepare(spec)
	c.run("sleep 1000")
	b, err := os.ReadFile("/proc/" + strconv.Itoa(c.command.Process.Pid) + "/oom_score_adj")
	if n, e := strconv.Atoi(strings.TrimSpace(string(b))); err != nil || e != nil || n < 500 || n > 1000 {
		t.Errorf("got oom_score_adj %q, %v", b, err)
	}
}

// Others get the memory that a container has to give back. If it keeps that, the kernel must kill it and not them.
func TestOOMScoreFollowsUpdates(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	c, full := r.prepare(r.spec("hoarder", 100, 200_000)), filepath.Join(t.TempDir(), "full")
	c.run("x=$(head -c 40000000 /dev/zero | tr '\\0' x); : >" + full + "; sleep 1000; :")
	for deadline := time.Now().Add(5 * time.Minute); missing(full); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the command never filled its memory")
		}
	}
	process := "/proc/" + strconv.Itoa(c.command.Process.Pid)
	for _, mem := range []resource.Scalar{300_000, 32_000} {
		err := r.i.Update(t.Context(), isolator.UpdateRequest{Container: c.Container, Resources: given(t, 100, mem, false)})
		if score := count(process, "oom_score_adj"); (score > 500) != (mem == 32_000) {
			t.Errorf("with %v MB: oom_score_adj is %d, and the error %v", mem, score, err)
		}
	}
}

// Without a configured limit, neither a container nor all of them together can use all the processes of the machine.
func TestPidsAreLimitedByDefault(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	c := r.prepare(r.spec("one", 100, 32000))
	defer c.clean()
	all, err := strconv.Atoi(read("/proc/sys/kernel", "pid_max"))
	if err != nil {
		t.Fatal(err)
	}
	if n, err := strconv.Atoi(c.file("pids", "pids.max")); err != nil || n <= 2048 || n > all/4 {
		t.Errorf("got a limit of %d processes, %v; the machine's is %d", n, err, all)
	}
	if n, err := strconv.Atoi(c.file("pids", "../pids.max")); err != nil || n < 100 || n > all*3/4 {
		t.Errorf("got a limit of %d processes for all containers together, %v; the machine's is %d", n, err, all)
	}
}

// The agent and the machine's own programs need memory even if containers hold on to more than their limits.
func TestMemoryIsLimitedTogether(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	c := r.prepare(r.spec("one", 100, 32000))
	defer c.clean()
	name := map[string]string{"version 1": "../memory.limit_in_bytes", "version 2": "../memory.max"}[wantedKind]
	if n, err := strconv.ParseInt(c.file("memory", name), 10, 64); err != nil || n < r.i.machine/2 || n > r.i.machine*99/100 {
		t.Errorf("all containers together may use %d bytes, %v; the machine has %d", n, err, r.i.machine)
	}
}

// The kernel would end containers that an earlier release has started.
func TestMemoryLimitIsNotLoweredBelowUsage(t *testing.T) {
	t.Parallel()
	for usage, want := range map[string]bool{"1": true, "9000000000000000000": false} {
		folder := t.TempDir()
		for name, text := range map[string]string{"limit": "max", "usage": usage} {
			if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if err := limitMemoryTogether(folder, "limit", "usage"); err != nil {
			t.Fatal(err)
		}
		if got := number(folder, "limit") != nil; got != want {
			t.Errorf("with a usage of %s, the limit is %q", usage, read(folder, "limit"))
		}
	}
}
