//go:build linux && !cgroups2

package cgroups

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

const wantedKind = "version 1"

// hasSoftLimits reports whether the kernel keeps soft memory limits. Newer ones accept them and do nothing.
func hasSoftLimits(t *testing.T) bool {
	t.Helper()
	folder, err := os.MkdirTemp("/sys/fs/cgroup/memory", "soft-")
	if err != nil {
		t.Fatal(err)
	}
	defer os.Remove(folder)
	const limit = "67108864"
	if err := writeText(folder, "memory.soft_limit_in_bytes", limit); err != nil {
		t.Fatal(err)
	}
	return read(folder, "memory.soft_limit_in_bytes") == limit
}

func TestV1Files(t *testing.T) {
	t.Parallel()
	r := newFixture(t, func(c *Config) { c.EnableCFS, c.PidsLimit, c.StrictTCPBuffers = true, 50, true })
	c := r.prepare(r.spec("files", 1500, 64000))
	soft := hasSoftLimits(t)
	check := func(values map[string]string) {
		t.Helper()
		for name, wanted := range values {
			if name == "memory.soft_limit_in_bytes" && !soft {
				continue
			}
			controller, _, _ := strings.Cut(name, ".")
			if got := c.file(controller, name); got != wanted {
				t.Errorf("%s: got %s, want %s", name, got, wanted)
			}
		}
	}
	check(map[string]string{
		"cpu.shares": "1536", "cpu.cfs_quota_us": "150000", "cpu.cfs_period_us": "100000",
		"memory.soft_limit_in_bytes": "67108864", "memory.limit_in_bytes": "67108864", "pids.max": "51",
		"memory.kmem.tcp.limit_in_bytes": "16777216",
	})
	update := func(cpus, mem resource.Scalar, limits map[string]resource.Limit) {
		t.Helper()
		if err := r.i.Update(t.Context(), isolator.UpdateRequest{Container: c.Container, Resources: given(t, cpus, mem, false), Limits: limits}); err != nil {
			t.Fatal(err)
		}
	}
	update(500, 40000, map[string]resource.Limit{"cpus": resource.Infinite()})
	check(map[string]string{
		"cpu.shares": "512", "cpu.cfs_quota_us": "-1",
		"memory.soft_limit_in_bytes": "41943040", "memory.limit_in_bytes": "41943040",
	})
	update(500, 128000, map[string]resource.Limit{"cpus": resource.Finite(2000)})
	check(map[string]string{
		"cpu.cfs_quota_us": "200000", "memory.soft_limit_in_bytes": "134217728", "memory.limit_in_bytes": "134217728",
	})
	update(500, 128000, map[string]resource.Limit{"mem": resource.Infinite()})
	check(map[string]string{"memory.soft_limit_in_bytes": "134217728", "memory.limit_in_bytes": "9223372036854771712"})
	update(500, 1024_000, nil)
	check(map[string]string{"memory.kmem.tcp.limit_in_bytes": "67108864"})
	update(500, 512_000, nil)
	check(map[string]string{"memory.kmem.tcp.limit_in_bytes": "33554432"})
}

// As with version 2, TCP buffers can be as large as the memory limit.
func TestV1Buffers(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	c := r.prepare(r.spec("buffers", 100, 64000))
	for want, limits := range map[string]map[string]resource.Limit{
		"67108864": nil, "1073741824": {"mem": resource.Finite(1024_000)}, "9223372036854771712": {"mem": resource.Infinite()},
	} {
		if err := r.i.Update(t.Context(), isolator.UpdateRequest{Container: c.Container, Resources: given(t, 100, 64000, false), Limits: limits}); err != nil {
			t.Fatal(err)
		}
		if got := c.file("memory", "memory.kmem.tcp.limit_in_bytes"); got != want {
			t.Errorf("with the limits %v: got %s, want %s", limits, got, want)
		}
	}
}

func TestV1Swap(t *testing.T) {
	t.Parallel()
	r := newFixture(t, func(c *Config) { c.LimitSwap = true })
	c := r.prepare(r.spec("swap", 100, 64000))
	if got := c.file("memory", "memory.memsw.limit_in_bytes"); got != "67108864" {
		t.Error(got)
	}
	if err := r.i.Update(t.Context(), isolator.UpdateRequest{Container: c.Container, Resources: given(t, 100, 128000, false), Limits: nil}); err != nil {
		t.Fatal(err)
	}
	if got := c.file("memory", "memory.memsw.limit_in_bytes"); got != "134217728" {
		t.Error(got)
	}
}

// A task can limit its own swap, but can't get more than limit_swap allows.
func TestV1SwapLabel(t *testing.T) {
	t.Parallel()
	for limitSwap, want := range map[bool]string{false: "104857600", true: "67108864"} {
		r := newFixture(t, func(c *Config) { c.LimitSwap = limitSwap })
		s := r.spec("label"+want, 100, 64000)
		s.Labels = map[string]string{"memory_swap": "104857600"}
		c := r.prepare(s)
		for _, step := range []struct {
			mem  resource.Scalar
			want string
		}{{0, want}, {128000, "134217728"}, {64000, want}} {
			if step.mem > 0 {
				if err := r.i.Update(t.Context(), isolator.UpdateRequest{Container: c.Container, Resources: given(t, 100, step.mem, false)}); err != nil {
					t.Fatal(err)
				}
			}
			if got := c.file("memory", "memory.memsw.limit_in_bytes"); got != step.want {
				t.Errorf("limit_swap = %t, mem = %d: got %s, want %s", limitSwap, step.mem, got, step.want)
			}
		}
	}
}

func TestV1Config(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		config Config
		path   string
		says   string
	}{
		"relative":        {Config{Root: "mezzo", Hierarchy: "sys"}, "hierarchy", "not an absolute path"},
		"no such folder":  {Config{Root: "mezzo", Hierarchy: "/no/such"}, "hierarchy", "/no/such"},
		"not cgroups":     {Config{Root: "mezzo", Hierarchy: "/tmp"}, "hierarchy", "cpuacct, cpu, memory, pids"},
		"no controllers":  {Config{Root: "mezzo", Hierarchy: "/sys/fs/cgroup/unified"}, "hierarchy", "lacks the controllers cpu, memory, pids"},
		"no root":         {Config{Hierarchy: "/sys/fs/cgroup"}, "root", "not the name"},
		"root goes up":    {Config{Root: "../x", Hierarchy: "/sys/fs/cgroup"}, "root", "not the name"},
		"controller":      {Config{Root: "mezzo", Hierarchy: "/sys/fs/cgroup", Controllers: []string{"cpu"}}, "controllers", "not one of all"},
		"root is all":     {Config{Root: ".", Hierarchy: "/sys/fs/cgroup"}, "root", "not the name"},
		"root goes round": {Config{Root: "a/../b", Hierarchy: "/sys/fs/cgroup"}, "root", "not the name"},
	} {
		_, err := New(t.Context(), sdk.Host{}, c.config)
		var problem *sdk.ConfigProblem
		if !errors.As(err, &problem) || len(problem.Path) != 1 || problem.Path[0] != c.path || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: got error %v, want one about %s: %s", name, err, c.path, c.says)
		}
	}
}

// A container has a cgroup for every controller of the machine. The virtual machine has all of them.
func TestV1AllControllers(t *testing.T) {
	t.Parallel()
	r := newFixture(t, func(c *Config) { c.Controllers = []string{"all"} })
	a, b := r.prepare(r.spec("a", 100, 64000)), r.prepare(r.spec("b", 100, 64000))
	a.run("exec sleep 1000")
	joined := read("/proc/"+strconv.Itoa(a.command.Process.Pid), "cgroup")
	for _, name := range moreControllers {
		if !hasController(r.config.Hierarchy, name) {
			if os.Getenv("MEZZO_TEST_CGROUP1") != "" {
				t.Errorf("the virtual machine has no controller %s", name)
			}
			continue
		}
		if !regexp.MustCompile(`(?m)^\d+:(\S+,)?` + name + `(,\S+)?:/.*` + r.instance + "/a$").MatchString(joined) {
			t.Errorf("the process has no cgroup of its own for %s: %s", name, joined)
		}
	}
	if r.i.classes == nil {
		return
	}
	first, second := a.file("net_cls", "net_cls.classid"), b.file("net_cls", "net_cls.classid")
	if first == second || first != strconv.Itoa(int(a.plan.NetClsClassID)) || a.plan.NetClsClassID>>16 != 0xaaaa {
		t.Errorf("the containers have the classes %s and %s, and the plan %x", first, second, a.plan.NetClsClassID)
	}
	status, err := r.i.Status(t.Context(), isolator.StatusRequest{Containers: []isolator.Container{a.Container}})
	if err != nil || status["a"].NetClsClassID != a.plan.NetClsClassID {
		t.Errorf("got status %+v, %v", status, err)
	}
}

// The kernel takes memory from a container that reads more than its limit, and the counters say so.
func TestV1Pressure(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	c := r.prepare(r.spec("pressed", 500, 32000))
	c.watch(t.Context())
	c.run("while :; do head -c 60000000 /dev/zero >" + filepath.Join(t.TempDir(), "file") + "; done")
	until(t, "the kernel reports pressure", func() bool {
		usage, err := r.i.Usage(t.Context(), isolator.UsageRequest{Containers: []isolator.Container{c.Container}})
		if err != nil {
			t.Fatal(err)
		}
		u := usage["pressed"]
		return u.MemLowPressureCounter != nil && *u.MemLowPressureCounter > 0 && *u.MemLowPressureCounter >= *u.MemCriticalPressureCounter
	})
}

// Version 1 doesn't say how much of the kernel's memory is only cached. Such memory of ended tasks is dropped, and ends no task.
func TestCachedNamesAreDropped(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	r.i.free = 4 << 20
	stays := r.stay("shop", 4_000)
	watch := stays.watch(t.Context())
	r.finish("shop", "cd "+t.TempDir()+"; long="+strings.Repeat("x", 240)+"; for a in $(seq 200); do for b in $(seq 200); do [ -e $long-$a-$b ]; done; done; true")
	account := r.i.hierarchy.memory(group{root: r.config.Root, instance: r.instance, account: accountName("shop")})
	until(t, "the names are dropped", func() bool { return len(watch) > 0 || held(account) < 9<<20 })
	if len(watch) > 0 {
		t.Errorf("got %+v", <-watch)
	}
}

// pausing is a hierarchy that waits for the test after it has reclaimed memory for the first time.
type pausing struct {
	hierarchy
	first           sync.Once
	paused, resumed chan struct{}
}

func (h *pausing) squeeze(account group, most int64) {
	if h.hierarchy.squeeze(account, most); most == unlimited {
		return
	}
	h.hierarchy.squeeze(account, unlimited)
	h.first.Do(func() {
		close(h.paused)
		<-h.resumed
	})
}

// The caches of a task that ends just after the kernel has dropped those of another one are dropped, too.
func TestCachedNamesAreDroppedAgain(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	h := &pausing{hierarchy: r.i.hierarchy, paused: make(chan struct{}), resumed: make(chan struct{})}
	r.i.free, r.i.hierarchy = 4<<20, h
	watch := r.stay("shop", 4_000).watch(t.Context())
	build := func() {
		r.finish("shop", "cd "+t.TempDir()+"; long="+strings.Repeat("x", 240)+"; for a in $(seq 200); do for b in $(seq 200); do [ -e $long-$a-$b ]; done; done; true")
	}
	build()
	select {
	case <-h.paused:
	case <-time.After(patience):
		t.Fatal("timed out waiting until memory is reclaimed")
	}
	build()
	close(h.resumed)
	account := h.memory(group{root: r.config.Root, instance: r.instance, account: accountName("shop")})
	until(t, "the names are dropped", func() bool { return len(watch) > 0 || held(account) < 9<<20 })
	if len(watch) > 0 {
		t.Errorf("got %+v", <-watch)
	}
}

// Another tenant can keep the kernel from dropping the inodes of files that an ended task has used. That must not get any task killed.
func TestPinnedInodesAreExcused(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	dir, err := os.MkdirTemp("/var/tmp", "mezzo-test-") //nolint:usetesting // /tmp may be in memory, and then its files are real remains
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	var checks atomic.Int32
	r.i.free, r.i.slab = 1<<20, func() int64 { checks.Add(1); return reclaimableSlab() }
	watch := r.stay("shop", 2_000).watch(t.Context())
	paid := r.prepareFor("shop", "pays", 256_000) // until all are open
	const files = 6000
	r.finish("shop", "cd "+dir+"; seq "+strconv.Itoa(files)+" | xargs touch")
	for n := range files {
		fd, err := unix.Open(filepath.Join(dir, strconv.Itoa(n+1)), unix.O_PATH|unix.O_CLOEXEC, 0)
		keep(t, fd, err)
	}
	paid.clean()
	until(t, "the remains are checked several times", func() bool { return len(watch) > 0 || checks.Load() > 2 })
	if len(watch) > 0 {
		t.Errorf("got %+v", <-watch)
	}
}

// A task can lower its limit on processes, also across an update by a restarted plugin, but can't raise it.
func TestV1PidsLabel(t *testing.T) {
	t.Parallel()
	for label, want := range map[string]int64{"20": 20, "5000": 100, "-1": 100} {
		r := newFixture(t, func(c *Config) { c.PidsLimit = 100 })
		s := r.spec("label"+label, 100, 64000)
		s.Labels = map[string]string{"pids_limit": label}
		c := r.prepare(s)
		first := c.file("pids", "pids.max")
		r.restart()
		if err := r.i.Update(t.Context(), isolator.UpdateRequest{Container: c.Container, Resources: given(t, 100, 128000, false)}); err != nil {
			t.Fatal(err)
		}
		if later := c.file("pids", "pids.max"); first != strconv.FormatInt(want+initThreadsV1, 10) || later != first {
			t.Errorf("with the label %s, the limit is %s and then %s, want %d for the task", label, first, later, want)
		}
	}
}
