//go:build unix

package plugin

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin/cgroup"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/internal/testbinary"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/process"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/report"
)

// A killed plugin is restarted, and its checksum is verified each time. go-plugin's own checksum feature would reject
// the second start.
func TestKilledIsRestarted(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	s := spec(t, "authorizer", "good")
	b, err := process.OpenBinary(s.Binary, "")
	if err != nil {
		t.Fatal(err)
	}
	b.Close()
	s.SHA256 = b.SHA256
	p := f.start(s)
	for round := 1; round <= 3; round++ {
		kill(t, p.Status().PID, syscall.SIGKILL)
		eventually(t, "the plugin is restarted", func() bool { s := p.Status(); return s.State == report.Ready && s.Restarts == round })
		if _, err := authorize(t.Context(), p, "alice"); err != nil {
			t.Fatal(err)
		}
	}
	if dirs, err := filepath.Glob(f.options.RuntimeDir + "/*"); err != nil || len(dirs) != 1 {
		t.Errorf("got socket folders %v, %v, want one", dirs, err)
	}
	// A program that was replaced isn't started under the old checksum.
	if err := os.Remove(s.Binary); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(s.Binary, []byte("#!/bin/sh\nsleep 1000\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	kill(t, p.Status().PID, syscall.SIGKILL)
	eventually(t, "the new program is rejected", func() bool {
		return strings.Contains(p.Status().Refused, "the checksum does not match")
	})
	if now := p.Status(); now.State != report.Ready || now.SHA256 != s.SHA256 || now.Restarts != 4 {
		t.Errorf("got status %+v, want the last good program", now)
	}
}

// A plugin can be restarted after something has removed the runtime folder, such as a script that cleans up /run.
func TestRuntimeFolderRemoved(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	p := f.start(spec(t, "authorizer", "good"))
	if err := os.RemoveAll(f.options.RuntimeDir); err != nil {
		t.Fatal(err)
	}
	kill(t, p.Status().PID, syscall.SIGKILL)
	eventually(t, "the plugin is restarted", func() bool { s := p.Status(); return s.State == report.Ready && s.Restarts == 1 })
	if _, err := authorize(t.Context(), p, "alice"); err != nil {
		t.Fatal(err)
	}
}

func kill(t *testing.T, pid int, signal syscall.Signal) {
	t.Helper()
	if pid == 0 {
		t.Fatal("the plugin has no process")
	}
	if err := syscall.Kill(pid, signal); err != nil {
		t.Fatal(err)
	}
}

// If a plugin dies during a call, the call fails, the plugin is restarted, and the log has its last output.
func TestDiesDuringCall(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	p := f.start(spec(t, "authorizer", "dies"))
	if _, err := authorize(t.Context(), p, "alice"); err == nil {
		t.Fatal("the call succeeded, want an error")
	}
	eventually(t, "the plugin is restarted", func() bool { s := p.Status(); return s.State == report.Ready && s.Restarts == 1 })
	if got := f.logs.String(); !strings.Contains(got, "exit status 7") || !strings.Contains(got, "as asked for") {
		t.Errorf("the log doesn't say how the process ended:\n%s", got)
	}
}

// A plugin's end is noticed immediately, even if a descendant outside of its process group keeps its output open.
func TestGrandchildHoldsOutput(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	p := f.start(spec(t, "authorizer", "grandchild"))
	first := p.Status().PID
	children := childrenOf(t, first)
	if len(children) != 1 {
		t.Fatalf("got children %v, want one", children)
	}
	t.Cleanup(func() {
		_ = syscall.Kill(children[0], syscall.SIGKILL)
	})
	kill(t, first, syscall.SIGKILL)
	eventually(t, "the host notices that the process has ended", func() bool { return p.Status().PID != first })
	if !alive(children[0]) {
		t.Error("the grandchild has ended, so the test proves nothing")
	}
	eventually(t, "the plugin is restarted", func() bool { return p.Status().State == report.Ready })
	for _, pid := range childrenOf(t, p.Status().PID) {
		t.Cleanup(func() { _ = syscall.Kill(pid, syscall.SIGKILL) })
	}
}

func childrenOf(t *testing.T, pid int) []int {
	t.Helper()
	var out []int
	tasks, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	if err != nil {
		t.Fatal(err)
	}
	for _, task := range tasks {
		text, _ := os.ReadFile(task)
		for _, field := range strings.Fields(string(text)) {
			var child int
			if _, err := fmt.Sscan(field, &child); err == nil {
				out = append(out, child)
			}
		}
	}
	return out
}

// Processes in a plugin's process group end with it.
func TestChildrenEndWithPlugin(t *testing.T) {
	t.Parallel()
	b := script(t, "sleep 1000 &\nsleep 1000\n")
	p := startProcess(t, b)
	eventually(t, "both children run", func() bool { return len(childrenOf(t, p.PID())) == 2 })
	children := childrenOf(t, p.PID())
	kill(t, p.PID(), syscall.SIGKILL)
	<-p.Exited()
	for _, pid := range children {
		eventually(t, "the child is gone", func() bool { return !alive(pid) || zombie(pid) })
	}
}

func zombie(pid int) bool {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err != nil || strings.Contains(string(text), ") Z ")
}

func script(t *testing.T, text string) *process.Binary {
	t.Helper()
	path := filepath.Join(testbinary.ShortDir(t), "script")
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+text), 0o755); err != nil {
		t.Fatal(err)
	}
	b, err := process.OpenBinary(path, "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	return b
}

func startProcess(t *testing.T, b *process.Binary) *process.Process {
	t.Helper()
	o := newOutput(slog.New(slog.DiscardHandler))
	p, err := process.New(process.Spec{Binary: b, Name: "test", LinkDir: t.TempDir(), SocketDir: testbinary.ShortDir(t), Env: []string{"PATH=/bin:/usr/bin"}, Stdout: o.stdout(), Stderr: o.stderr()})
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = p.Kill(context.Background())
		<-p.Exited()
	})
	return p
}

// A plugin stopped with SIGSTOP would make go-plugin's Ping and Kill hang forever. The host's health checks find it,
// and it's killed and restarted.
func TestStoppedPlugin(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	p := f.start(spec(t, "authorizer", "good"))
	first := p.Status().PID
	kill(t, first, syscall.SIGSTOP)
	eventually(t, "the plugin is restarted", func() bool { s := p.Status(); return s.State == report.Ready && s.Restarts == 1 })
	if alive(first) {
		t.Error("the stopped process still exists")
	}
	if got := f.logs.String(); !strings.Contains(got, "stopped answering") {
		t.Errorf("the log doesn't say why:\n%s", got)
	}
}

// Stop ends a plugin in limited time, whatever state its process is in.
func TestStopEndsAnything(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"good", "stopped", "hangs", "deaf"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			f.Host.options.HealthInterval = time.Hour
			p := f.start(spec(t, "authorizer", mode))
			silent, patience := mode == "stopped" || mode == "hangs", time.Minute
			if silent {
				patience = 300 * time.Millisecond
			}
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			if _, err := authorize(ctx, p, "alice"); (err != nil) != silent {
				t.Fatalf("the call: got error %v", err)
			}
			pid := p.Status().PID
			f.Stop()
			if alive(pid) {
				t.Error("the process is still running after Stop")
			}
		})
	}
}

// A call ends after the plugin's timeout, whatever the plugin does.
func TestHangingCallEndsInTime(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	s := spec(t, "authorizer", "hangs")
	s.Timeout = 50 * time.Millisecond
	p := f.start(s)
	_, err := authorize(t.Context(), p, "alice")
	if err == nil || !strings.Contains(err.Error(), "DeadlineExceeded") {
		t.Errorf("got %v", err)
	}
	if s := p.Status(); s.State != report.Ready || s.RPCs[0].Errors != 1 {
		t.Errorf("got status %+v, want ready with one error", s)
	}
}

// A plugin that prints far too much isn't blocked, and doesn't fill the log. The log says that something was left out.
func TestFlood(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	p := f.start(spec(t, "authorizer", "floods"))
	if _, err := authorize(t.Context(), p, "alice"); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the long line is logged", func() bool { return strings.Contains(f.logs.String(), "more bytes were cut off") })
	if n := len(f.logs.String()); n > 4<<20 {
		t.Errorf("got %d bytes of log, want less than 4 MiB", n)
	}
}

// runHost runs a host in this process, which the test kills.
func runHost(dir string) {
	s := Spec{Kind: "authorizer", Name: "test", Binary: os.Getenv("MEZZO_TEST_BINARY")}
	parent := os.Getenv("MEZZO_TEST_CGROUP")
	if parent != "" {
		s.Cgroup = &cgroup.Limits{}
	}
	h := New(Options{RuntimeDir: filepath.Join(dir, "run"), Cgroup: parent})
	err := h.Start(context.Background(), []Spec{s}, Strict)
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	fmt.Println(h.List()[0].PID)
	select {}
}

// If a host is killed, its plugins end by themselves. The next host removes what it left.
func TestHostIsKilled(t *testing.T) {
	t.Parallel()
	dir := testbinary.ShortDir(t)
	binary := testbinary.As(t, testPlugin, "authorizer", "good")
	host := exec.Command(os.Args[0])
	host.Env = append(os.Environ(), "MEZZO_TEST_HOST="+dir, "MEZZO_TEST_BINARY="+binary)
	out, err := host.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := host.Start(); err != nil {
		t.Fatal(err)
	}
	var pid int
	if _, err := fmt.Fscan(out, &pid); err != nil {
		t.Fatal(err)
	}
	if err := host.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = host.Wait()
	eventually(t, "the plugin ends", func() bool { return !alive(pid) || zombie(pid) })
	if left, _ := filepath.Glob(dir + "/run/*"); len(left) == 0 {
		t.Error("the killed host left nothing, so the test proves nothing")
	}
	next := New(Options{RuntimeDir: filepath.Join(dir, "run")})
	if err := next.Start(t.Context(), nil, Strict); err != nil {
		t.Fatal(err)
	}
	if left, _ := filepath.Glob(dir + "/run/*"); len(left) != 0 {
		t.Errorf("%v wasn't removed", left)
	}
	next.Stop()
}

// Starting and stopping hosts leaks no file descriptors.
func TestNoDescriptorsLeak(t *testing.T) {
	// Not parallel: other tests' descriptors would be counted.
	count := func() int {
		fds, err := os.ReadDir("/proc/self/fd")
		if err != nil {
			t.Fatal(err)
		}
		return len(fds)
	}
	round := func() {
		f := newFixture(t)
		p := f.start(spec(t, "authorizer", "good"))
		kill(t, p.Status().PID, syscall.SIGKILL)
		eventually(t, "the plugin is restarted", func() bool { s := p.Status(); return s.State == report.Ready && s.Restarts == 1 })
		f.Stop()
	}
	round()
	before := count()
	for range 3 {
		round()
	}
	eventually(t, fmt.Sprintf("there are at most %d descriptors", before), func() bool { return count() <= before })
}
