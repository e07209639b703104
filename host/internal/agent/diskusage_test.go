package agent

import (
	"strings"
	"testing"
	"time"
)

func TestFullerDiskKeepsLess(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.GCDelay, c.GCDiskHeadroom = 16*time.Second, 0.25 })
	r.register()
	for _, id := range []string{"old", "new"} {
		r.exited(r.run(id), 0)
		r.ack(id)
		r.pass(3 * time.Second)
	}
	for _, c := range []struct {
		used, age float64
		removed   string
	}{{0.25, 8, ""}, {0.5, 4, "old"}, {0.9, 0, "new"}} {
		r.log = nil
		r.step(DiskUsed{Share: c.used})
		removed := ""
		for _, e := range r.log {
			if e, ok := e.(RemoveSandbox); ok {
				removed += strings.Split(e.Directory, "/")[7]
			}
		}
		if age := r.a.State().Metrics(r.now.Wall)["slave/executor_directory_max_allowed_age_secs"]; age != c.age || removed != c.removed {
			t.Errorf("%+v: removed %q, and keeps others for %v s", c, removed, age)
		}
	}
}

// A scheduler that is down can't acknowledge updates, so a full disk must be cleaned up without waiting for it.
func TestFullDiskDoesNotWaitForAcknowledgements(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.GCDelay, c.GCDiskHeadroom = time.Hour, 0.1 })
	r.register()
	r.run("running")
	r.exited(r.run("ended"), 0)
	for _, used := range []float64{0.5, 0.95, 0.96} {
		r.step(DiskUsed{Share: used})
	}
	var removed []string
	for _, e := range r.log {
		if e, ok := e.(RemoveSandbox); ok {
			removed = append(removed, e.Directory)
		}
	}
	if len(removed) != 1 || !strings.Contains(removed[0], "/ended/") {
		t.Fatalf("removed %q, want only the ended task's sandbox", removed)
	}
	r.ack("ended")
	r.step(SandboxRemoved{Directory: removed[0]})
	r.step(DiskUsed{Share: 0.95})
	r.step(SandboxRemoved{Directory: removed[0]})
	if pending := r.a.counts.removals; pending > 0 || len(r.a.sandboxes) > 0 {
		t.Errorf("the agent still has %d sandboxes to remove", pending)
	}
}
