package plugin

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin/cgroup"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/internal/testbinary"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/report"
)

var cgroupParents atomic.Int32

// newCgroup returns a parent for the cgroups of a test, and checks that the host removes it.
func newCgroup(t *testing.T) string {
	t.Helper()
	parent := fmt.Sprintf("mezzo/test-%d-%d.plugins", os.Getpid(), cgroupParents.Add(1))
	t.Cleanup(func() {
		if left := groupsOf(parent); len(left) > 0 {
			t.Errorf("these cgroups weren't removed: %v", left)
		}
	})
	return parent
}

// groupsOf returns the names of the groups below a parent, and the parent's own, without duplicates.
func groupsOf(parent string) []string {
	var names []string
	for _, at := range []string{"/sys/fs/cgroup/*/", "/sys/fs/cgroup/"} {
		for _, pattern := range []string{parent, parent + "/*-*"} {
			found, _ := filepath.Glob(at + pattern)
			for _, f := range found {
				names = append(names, filepath.Base(f))
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// newCgroupFixture returns a fixture whose plugins can have cgroups.
func newCgroupFixture(t *testing.T) *fixture {
	parent := newCgroup(t) // first, so that its cleanup runs after the host has stopped
	f := newFixture(t)
	f.options.Cgroup, f.Host.options.Cgroup = parent, parent
	return f
}

// isIn reports whether a process is in a plugin's group.
func isIn(t *testing.T, pid int, group string) bool {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Contains(string(text), "/"+group+"\n")
}

// Processes that a plugin started end with it, even if they have detached themselves, and its group is removed.
func TestCgroup(t *testing.T) {
	t.Parallel()
	f := newCgroupFixture(t)
	parent := f.options.Cgroup
	s := spec(t, "authorizer", "grandchild")
	s.Cgroup = &cgroup.Limits{Memory: 512 << 20}
	p := f.start(s)
	first := p.Status().PID
	children := childrenOf(t, first)
	if len(children) != 1 {
		t.Fatalf("got children %v, want one", children)
	}
	for _, pid := range []int{first, children[0]} {
		if !isIn(t, pid, parent+"/authorizer-test") {
			t.Errorf("process %d isn't in the plugin's cgroup", pid)
		}
	}
	kill(t, first, syscall.SIGKILL)
	eventually(t, "the plugin is restarted", func() bool { s := p.Status(); return s.State == report.Ready && s.PID != first })
	if alive(children[0]) && !zombie(children[0]) {
		t.Error("the grandchild is still running")
	}
	if got := groupsOf(parent); !slices.Equal(got, []string{"authorizer-test", filepath.Base(parent)}) {
		t.Errorf("got groups %v", got)
	}
	// While a process is being replaced, the new one has its own group next to the old one's.
	second := childrenOf(t, p.Status().PID)
	if err := f.Reload(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	if !isIn(t, p.Status().PID, parent+"/authorizer-test.2") || alive(second[0]) && !zombie(second[0]) {
		t.Errorf("after the reload: got groups %v, and the old grandchild may be running", groupsOf(parent))
	}
	if got := p.Status().LastError; !strings.Contains(got, "signal: killed") || strings.Contains(got, "memory") {
		t.Errorf("got last error %q", got)
	}
}

// If a plugin was killed because it ran out of memory, its status and the log say so.
func TestOutOfMemory(t *testing.T) {
	t.Parallel()
	f := newCgroupFixture(t)
	s := spec(t, "authorizer", "greedy")
	s.Cgroup = &cgroup.Limits{Memory: 64 << 20}
	p := f.start(s)
	if _, err := authorize(t.Context(), p, "alice"); err == nil {
		t.Fatal("the call succeeded, want the plugin killed")
	}
	eventually(t, "the plugin is restarted", func() bool { s := p.Status(); return s.State == report.Ready && s.Restarts == 1 })
	const want = "signal: killed, since its cgroup ran out of memory"
	if got := p.Status().LastError; !strings.Contains(got, want) {
		t.Errorf("got last error %q", got)
	}
	if got := f.logs.String(); !strings.Contains(got, want) {
		t.Errorf("the log doesn't contain the reason:\n%s", got)
	}
}

// If the kernel rejects a limit, the error points to the cgroup block.
func TestInvalidLimit(t *testing.T) {
	t.Parallel()
	f := newCgroupFixture(t)
	s := spec(t, "authorizer", "good")
	s.Cgroup = &cgroup.Limits{Memory: -2}
	err := f.Start(t.Context(), []Spec{s}, Strict)
	if err == nil || !strings.Contains(err.Error(), `authorizer "test": at cgroup: limit cgroup`) {
		t.Errorf("got %v", err)
	}
}

// After a host was killed, the next one kills what its plugins left running.
func TestCgroupOfKilledHost(t *testing.T) {
	t.Parallel()
	dir, parent := testbinary.ShortDir(t), newCgroup(t)
	binary := testbinary.As(t, testPlugin, "authorizer", "grandchild")
	host := exec.Command(os.Args[0])
	host.Env = append(os.Environ(), "MEZZO_TEST_HOST="+dir, "MEZZO_TEST_BINARY="+binary, "MEZZO_TEST_CGROUP="+parent)
	out, err := host.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := host.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = host.Process.Kill() })
	var pid int
	if _, err := fmt.Fscan(out, &pid); err != nil {
		t.Fatal(err)
	}
	children := childrenOf(t, pid)
	if len(children) != 1 {
		t.Fatalf("got children %v, want one", children)
	}
	// A second host mustn't interfere with one that is running.
	other := New(Options{RuntimeDir: filepath.Join(dir, "run"), Cgroup: parent})
	if err := other.Start(t.Context(), nil, Strict); err == nil || !strings.Contains(err.Error(), "another mezzo runs") {
		t.Errorf("second host: got error %v, want ErrInUse", err)
	}
	if !alive(pid) || len(groupsOf(parent)) != 2 {
		t.Fatalf("the second host killed processes of the first: groups %v", groupsOf(parent))
	}
	if err := host.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = host.Wait()
	eventually(t, "the plugin ends", func() bool { return !alive(pid) || zombie(pid) })
	if !alive(children[0]) || len(groupsOf(parent)) != 2 {
		t.Fatal("the killed host left no process or group, so there is nothing to test")
	}
	next := New(Options{RuntimeDir: filepath.Join(dir, "run"), Cgroup: parent})
	if err := next.Start(t.Context(), nil, Strict); err != nil {
		t.Fatal(err)
	}
	defer next.Stop()
	if alive(children[0]) && !zombie(children[0]) {
		t.Error("the grandchild is still running")
	}
	if got := groupsOf(parent); len(got) > 0 {
		t.Errorf("got groups %v", got)
	}
}

// Check runs plugins in cgroups, too, and removes them.
func TestCheckInCgroup(t *testing.T) {
	t.Parallel()
	s := spec(t, "authorizer", "good")
	s.Cgroup = &cgroup.Limits{Memory: 1 << 20}
	if _, err := Check(t.Context(), Options{}, []Spec{s}); err == nil || !strings.Contains(err.Error(), "ran out of memory") {
		t.Errorf("with 1 MiB of memory: got error %v, want one about memory", err)
	}
	s.Cgroup = &cgroup.Limits{Memory: 256 << 20, CPUs: 1, PIDs: 100}
	if _, err := Check(t.Context(), Options{}, []Spec{s}); err != nil {
		t.Error(err)
	}
	if left, _ := filepath.Glob("/sys/fs/cgroup/*/mezzo/mezzo-check-*/authorizer-test"); len(left) > 0 {
		t.Errorf("these cgroups weren't removed: %v", left)
	}
}
