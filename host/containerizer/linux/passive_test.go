//go:build linux && !cgroups2

package linux_test

import (
	"slices"
	"testing"
)

func TestPassiveIsolator(t *testing.T) {
	t.Parallel()
	r, a, b, j := withIsolators(t)
	a.plan.Passive = true
	r.launch(r.shell("c", "exec sleep 1000"))
	until(t, "the other isolator to be watched", func() bool { return b.watches("c") })
	r.c.Destroy(t.Context(), "c")
	r.end("c")
	wanted := []string{"a.Prepare", "bb.Prepare", "bb.Isolate", "bb.Cleanup", "a.Cleanup"}
	if got := j.about("c"); !slices.Equal(got, wanted) {
		t.Errorf("calls %v, want %v", got, wanted)
	}
	if a.watches("c") {
		t.Error("the passive isolator was watched")
	}
}

func (r *recorder) watches(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.emit[id] != nil
}
