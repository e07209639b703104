//go:build linux && !cgroups2

package linux_test

import (
	"context"
	"os"
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-cgroups/cgroups"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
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

// noting is an isolator that records the calls it gets for each container.
type noting struct {
	containerizer.Isolator
	journal *journal
}

func (i noting) Prepare(ctx context.Context, s isolator.Spec) (isolator.Plan, error) {
	i.journal.add("Prepare " + s.Container.ID)
	return i.Isolator.Prepare(ctx, s)
}

func (i noting) Cleanup(ctx context.Context, r isolator.CleanupRequest) error {
	i.journal.add("Cleanup " + r.Container.ID)
	return i.Isolator.Cleanup(ctx, r)
}

func TestCoveredContainers(t *testing.T) {
	t.Parallel()
	r, j := withCgroups(t, cgroups.Config{}), &journal{}
	r.config.Isolators[0].Isolator = noting{r.config.Isolators[0].Isolator, j}
	r.restart()
	root := r.launch(r.group("group"))
	child := r.launch(r.nested("group", "child", "exec sleep 1000"))
	r.restart()
	grandchild := r.launch(r.nested("child", "grandchild", "exec sleep 1000"))
	apart := r.nested("child", "apart", "exec sleep 1000")
	apart.ShareCgroups = false
	cgroupsOf := func(pid int) string {
		text, _ := os.ReadFile("/proc/" + itoa(pid) + "/cgroup")
		return string(text)
	}
	if shared := cgroupsOf(root); cgroupsOf(child) != shared || cgroupsOf(grandchild) != shared || cgroupsOf(r.launch(apart)) == shared {
		t.Errorf("the group has\n%s\nits child\n%s\nand its grandchild\n%s", shared, cgroupsOf(child), cgroupsOf(grandchild))
	}
	if err := r.c.Update(t.Context(), "child", apart.Resources, nil, nil); err != nil {
		t.Error(err)
	}
	for _, id := range []string{"grandchild", "apart", "child"} {
		r.c.Destroy(t.Context(), id)
		r.end(id)
		if got := j.about(id); (id == "apart") != (len(got) > 0) {
			t.Errorf("the calls about %s are %v", id, got)
		}
	}
}
