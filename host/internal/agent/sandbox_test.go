package agent

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// The agent tries to remove a sandbox until it succeeds, and counts the sandbox as pending until then.
func TestSandboxIsNotForgotten(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	c := r.launch("t1")
	r.container(containerizer.Started{ID: c, Pid: 42})
	r.ack("t1")
	r.ack("t1")
	r.container(containerizer.Exited{ID: c, Known: true})
	r.container(containerizer.Cleaned{ID: c})
	r.ack("t1")
	directory := "/w/slaves/" + testAgent + "/frameworks/f1/executors/t1/runs/" + c
	metrics := func(pending, failed, succeeded float64) {
		t.Helper()
		m := r.a.State().Metrics(r.now.Wall)
		if m["gc/path_removals_pending"] != pending || m["gc/path_removals_failed"] != failed || m["gc/path_removals_succeeded"] != succeeded {
			t.Errorf("pending %v, failed %v, succeeded %v", m["gc/path_removals_pending"], m["gc/path_removals_failed"], m["gc/path_removals_succeeded"])
		}
	}
	removedAfter := func(d time.Duration) {
		t.Helper()
		r.log = nil
		r.pass(d)
		if !slices.Contains(describeAll(r.log), "remove sandbox") {
			t.Errorf("after %v: %v", d, describeAll(r.log))
		}
	}
	removedAfter(7 * 24 * time.Hour)
	r.step(SandboxRemoved{Directory: directory, Err: "device or resource busy"})
	r.expect("timer removal 10m0s")
	metrics(1, 1, 0)
	if len(r.values) == 0 {
		t.Error("the sandbox is no longer recorded")
	}
	removedAfter(removalRetry)
	r.step(SandboxRemoved{Directory: directory})
	r.expect("append")
	metrics(0, 1, 1)
}

// A principal with too many sandboxes loses its own oldest ones, also after a restart, and nobody else does.
func TestTooManySandboxes(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.MaxSandboxes = 2 })
	r.register()
	finish := func(id, principal string) {
		r.exited(r.run(id, func(fi *mesos.FrameworkInfo, _ *mesos.TaskInfo) { fi.Principal = &principal }), 0)
		r.ack(id)
		r.pass(time.Second)
	}
	finish("other", "web")
	finish("oldest", "batch")
	finish("older", "batch")
	r.start()
	r.connect()
	r.register()
	finish("new", "batch")
	var removed []string
	for _, e := range r.log {
		if e, ok := e.(RemoveSandbox); ok {
			removed = append(removed, e.Directory)
		}
	}
	if len(removed) != 1 || !strings.Contains(removed[0], "/oldest/") {
		t.Errorf("removed %q", removed)
	}
}

// If a principal's sandboxes aren't deleted, it can't add more without limit. Others can still launch tasks.
func TestSandboxesDontPileUp(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.MaxSandboxes = 2 })
	r.register()
	const room = 100
	r.a.quota.Charge("batch", defaultPrincipalBytes-room*removalBytes)
	var waiting []RemoveSandbox
	launch := func(principal string) (launched bool) {
		r.log = nil
		r.say(runMessage("f1", "t1", func(fi *mesos.FrameworkInfo, _ *mesos.TaskInfo) { fi.Principal = &principal }))
		if c := r.a.task("f1", "t1").own; c != nil {
			launched = true
			r.container(containerizer.Failed{ID: c.id})
		}
		r.ack("t1")
		for _, e := range r.log {
			if e, ok := e.(RemoveSandbox); ok {
				waiting = append(waiting, e)
			}
		}
		return launched
	}
	for launch("batch") {
		if len(waiting) > room {
			t.Fatalf("%d sandboxes wait to be deleted", len(waiting))
		}
	}
	if why := r.lastUpdate("t1").GetMessage(); len(waiting) < room-containerBytes/removalBytes || waiting[0].Principal != "batch" || !strings.Contains(why, "wait to be deleted") {
		t.Fatalf("with %d waiting: %s", len(waiting), why)
	}
	if free := defaultPrincipalBytes - r.a.quota.used["batch"]; free > containerBytes+removalBytes {
		t.Errorf("the principal's containers can still take %d bytes", free)
	}
	if !launch("web") {
		t.Error("another principal's task was refused")
	}
	for _, e := range waiting {
		r.step(SandboxRemoved{Directory: e.Directory})
	}
	if !launch("batch") {
		t.Error("a task was refused after the sandboxes were deleted")
	}
}

// Each sandbox goes when its own time is over, although a principal's sandboxes share a timer. A restart changes nothing.
func TestSandboxesExpireInTurn(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		r := newRig(t, func(c *Config) { c.GCDelay = 10 * time.Second })
		r.register()
		ids := []string{"a", "b", "c", "d", "e"}
		for _, id := range ids {
			r.exited(r.run(id), 0)
			r.ack(id)
			r.pass(time.Second)
		}
		if restart {
			r.start()
		}
		r.pass(4 * time.Second)
		for _, id := range ids {
			r.log = nil
			r.pass(time.Second)
			var removed []string
			for _, e := range r.log {
				if e, ok := e.(RemoveSandbox); ok {
					removed = append(removed, strings.Split(e.Directory, "/")[7])
				}
			}
			if !slices.Equal(removed, []string{id}) {
				t.Errorf("restart %t: removed %q, want %q", restart, removed, id)
			}
		}
	}
}

// Kept sandboxes don't count toward their principal's memory, so they must be small, even with the longest IDs.
func TestSandboxesAreSmall(t *testing.T) { //nolint:paralleltest // it measures the heap
	const sandboxes = 5000
	for length, most := range map[int]int{40: 280, 255: 520} {
		r := newRig(t)
		r.register()
		before := liveHeap()
		for n := range sandboxes {
			c := record.Container{
				Framework: fmt.Sprintf("%0*d", length, 0), Executor: fmt.Sprintf("%0*d", length, n), ID: r.a.randomID(), Ended: r.now.Wall,
				FrameworkInfo: make([]byte, maxDescription),
			}
			c.Directory = "/w/slaves/" + testAgent + "/frameworks/" + c.Framework + "/executors/" + c.Executor + "/runs/" + c.ID
			r.a.keepSandbox(c)
			r.a.ops, r.a.effects = nil, nil
		}
		if each := (liveHeap() - before) / sandboxes; each > most {
			t.Errorf("with IDs of %d bytes, a sandbox takes %d bytes, want at most %d", length, each, most)
		}
		runtime.KeepAlive(r)
	}
}
