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
