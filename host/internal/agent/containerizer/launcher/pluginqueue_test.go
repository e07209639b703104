//go:build linux

package launcher_test

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// For each container, a plugin may run programs that no task pays for. So it gets only a few calls at a time for one principal.
func TestPluginCallsTakeTurns(t *testing.T) {
	t.Parallel()
	const containers, atOnce = 8, 4
	f := newFake("one")
	r := newRig(t, f)
	// limited makes a method fail, which keeps its calls in progress, and counts the containers that reach it.
	limited := func(method string, begin func(id string)) {
		t.Helper()
		f.answering(method, sdk.Errorf(sdk.Unavailable, "busy"))
		for n := range containers {
			begin(fmt.Sprint("c", n))
		}
		calls := func() []string {
			return slices.DeleteFunc(f.called(), func(call string) bool { return !strings.HasPrefix(call, "one."+method) })
		}
		r.eventually("calls are repeated", func() bool { return len(calls()) >= 2*containers })
		if first := slices.Compact(slices.Sorted(slices.Values(calls()[:2*containers]))); len(first) > atOnce {
			t.Errorf("in progress: %v; want at most %d calls", first, atOnce)
		}
		f.answering(method, nil)
	}
	limited("Launch", r.launch)
	for range containers {
		next[containerizer.Started](r)
	}
	limited("Signal", func(id string) { _ = r.l.Kill(t.Context(), id, syscall.SIGTERM) })
	limited("Cleanup", func(id string) { f.end(id) <- isolator.ExitStatus{} })
}

// SIGKILL must get through, even if a tenant has filled the signal queue while the plugin was down.
func TestPluginGetsKillDespiteFullQueue(t *testing.T) {
	t.Parallel()
	f := newFake("one")
	r := newRig(t, f)
	r.launch("c1")
	next[containerizer.Started](r)
	f.answering("Signal", sdk.Errorf(sdk.Unavailable, "restarting"))
	send := func() error { return r.l.Kill(t.Context(), "c1", syscall.SIGHUP) }
	_ = send()
	r.eventually("the first signal has left the queue", func() bool { return f.noted("one.Signal c1 1") })
	for range 32 {
		_ = r.l.Kill(t.Context(), "c1", syscall.SIGINT)
	}
	for send() == nil {
	}
	r.l.Destroy(t.Context(), "c1")
	f.answering("Signal", nil)
	if e := next[containerizer.Exited](r); e.WaitStatus != 9 {
		t.Errorf("got %+v", e)
	}
	if f.noted("one.Signal c1 2") {
		t.Error("SIGKILL waited for the whole queue")
	}
	next[containerizer.Cleaned](r)
}

// A container's grace period runs while its SIGTERM waits. Slow clean-ups of other containers must not use it up.
func TestPluginSignalDoesntWaitForCleanups(t *testing.T) {
	t.Parallel()
	const ended = 16
	f := newFake("one")
	r := newRig(t, f)
	for n := range ended + 1 {
		r.launch(fmt.Sprint("c", n))
		next[containerizer.Started](r)
	}
	cleaning := func() int {
		calls := slices.DeleteFunc(f.called(), func(call string) bool { return !strings.HasPrefix(call, "one.Cleanup") })
		return len(slices.Compact(slices.Sorted(slices.Values(calls))))
	}
	f.answering("Cleanup", sdk.Errorf(sdk.Unavailable, "busy"))
	defer f.answering("Cleanup", nil)
	for n := range ended {
		f.end(fmt.Sprint("c", n+1)) <- isolator.ExitStatus{}
	}
	r.eventually("clean-ups have begun", func() bool { return cleaning() >= 4 })
	_ = r.l.Kill(t.Context(), "c0", syscall.SIGTERM)
	r.eventually("the plugin has the signal", func() bool { return f.noted("one.Signal c0 15") })
	if cleaning() >= ended {
		t.Error("SIGTERM waited for the clean-ups")
	}
}
