//go:build linux

package cgroups

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// fixture is an isolator that uses this machine's cgroups.
type fixture struct {
	t        *testing.T
	i        *Isolator
	config   Config
	instance string
}

var fixtures struct {
	sync.Mutex
	n int
}

func newFixture(t *testing.T, change ...func(*Config)) *fixture {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Fatal("this test needs root, to create cgroups")
	}
	fixtures.Lock()
	fixtures.n++
	r := &fixture{t: t, instance: fmt.Sprintf("test-%d-%d", os.Getpid(), fixtures.n)}
	fixtures.Unlock()
	r.config = Config{Root: "mezzo", Hierarchy: "/sys/fs/cgroup", RevocableCPULowPriority: true, LimitDevices: true, NetClsMajor: "aaaa"}
	for _, f := range change {
		f(&r.config)
	}
	r.restart()
	if got := kindOf(r.i.hierarchy); got != wantedKind {
		t.Fatalf("this machine has cgroups of %s, but the test was built for %s", got, wantedKind)
	}
	t.Cleanup(func() {
		if left := r.left(); len(left) > 0 {
			t.Errorf("these cgroups weren't removed: %v", left)
		}
	})
	return r
}

// restart replaces the isolator by a new one, as if the plugin had been killed.
func (r *fixture) restart() {
	r.t.Helper()
	i, err := New(context.Background(), sdk.Host{Logger: slog.New(slog.DiscardHandler)}, r.config)
	if err != nil {
		r.t.Fatal(err)
	}
	r.i, i.plenty = i, math.MaxInt64 // as if memory were short
}

func kindOf(h hierarchy) string {
	if _, ok := h.(*unified); ok {
		return "version 2"
	}
	return "version 1"
}

// bases returns the folders of the hierarchies.
func (r *fixture) bases() []string {
	if h, ok := r.i.hierarchy.(*separate); ok {
		return h.all
	}
	return []string{r.config.Hierarchy}
}

// left returns the agent's cgroups that still exist.
func (r *fixture) left() []string {
	var out []string
	for _, base := range r.bases() {
		if _, err := os.Stat(filepath.Join(base, r.config.Root, r.instance)); err == nil {
			out = append(out, filepath.Join(base, r.config.Root, r.instance))
		}
	}
	return out
}

func (r *fixture) spec(id string, cpus, mem resource.Scalar) isolator.Spec {
	return isolator.Spec{
		Container: isolator.Container{ID: id, Instance: r.instance},
		Task:      id, CommandTask: true, Resources: given(r.t, cpus, mem, false),
	}
}

// confined is a prepared container and its first process.
type confined struct {
	isolator.Container
	r       *fixture
	plan    isolator.Plan
	command *exec.Cmd
	files   []*os.File // for the command
}

// prepare prepares a container, which is cleaned up after the test.
func (r *fixture) prepare(s isolator.Spec) *confined {
	r.t.Helper()
	plan, err := r.i.Prepare(context.Background(), s)
	if err != nil {
		r.t.Fatal(err)
	}
	c := &confined{Container: s.Container, r: r, plan: plan}
	c.Handle = plan.Handle
	r.t.Cleanup(func() { c.clean() })
	return c
}

// run starts a shell in the container's cgroups, which is killed after the test. Other isolators have asked for devices.
func (c *confined) run(script string, devices ...isolator.Device) {
	t := c.r.t
	t.Helper()
	c.command = exec.Command("/bin/sh", "-c", "read go; "+script)
	c.command.ExtraFiles = c.files
	in, err := c.command.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.command.Start(); err != nil {
		t.Fatal(err)
	}
	pid := strconv.Itoa(c.command.Process.Pid)
	for _, folder := range c.plan.CgroupPaths {
		if err := os.WriteFile(filepath.Join(folder, "cgroup.procs"), []byte(pid), 0); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.r.i.Isolate(context.Background(), isolator.IsolateRequest{
		Container: c.Container, PID: c.command.Process.Pid, Plan: isolator.Plan{Devices: devices},
	}); err != nil {
		t.Fatal(err)
	}
	if _, err := in.Write([]byte("go\n")); err != nil {
		t.Fatal(err)
	}
	if err := in.Close(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = c.command.Process.Kill()
		_ = c.command.Wait()
	})
}

// clean cleans up the container. It may be called twice.
func (c *confined) clean() {
	c.r.t.Helper()
	if err := c.r.i.Cleanup(context.Background(), isolator.CleanupRequest{Container: c.Container}); err != nil {
		c.r.t.Error(err)
	}
}

// file returns the content of a file in the container's cgroup for a controller.
func (c *confined) file(controller, name string) string {
	c.r.t.Helper()
	for _, folder := range c.plan.CgroupPaths {
		b, err := os.ReadFile(filepath.Join(folder, name))
		if err == nil && (len(c.plan.CgroupPaths) == 1 || strings.Contains(folder, "/"+controller+"/")) {
			return strings.TrimSpace(string(b))
		}
	}
	c.r.t.Fatalf("container %s has no file %s", c.ID, name)
	return ""
}

// watch returns a channel with the container's limitations. It's closed when Watch returns.
func (c *confined) watch(ctx context.Context) <-chan isolator.Limitation {
	out := make(chan isolator.Limitation, 10)
	go func() {
		defer close(out)
		err := c.r.i.Watch(ctx, isolator.WatchRequest{Container: c.Container}, func(l isolator.Limitation) error {
			out <- l
			return nil
		})
		if err != nil && sdk.CodeOf(err) != sdk.NotFound { // on a busy machine, the container may already be cleaned up
			c.r.t.Error(err)
		}
	}()
	return out
}

// patience is how long the tests wait for the kernel and for programs, on a machine that may be very busy.
const patience = 2 * time.Minute

// receive returns the next limitation, or false if Watch returned without one.
func receive(t *testing.T, from <-chan isolator.Limitation) (isolator.Limitation, bool) {
	t.Helper()
	select {
	case l, ok := <-from:
		return l, ok
	case <-time.After(patience):
		t.Fatal("timed out waiting for Watch")
		return isolator.Limitation{}, false
	}
}

func until(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !condition(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}
