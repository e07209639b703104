package census

import (
	"bytes"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/mezzo-cluster/mezzo/host/internal/api/feed"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
)

func emptyState() *master.State {
	return master.New(master.Config{ID: "m"}, registry.NewState(), loop.Time{}).State()
}

// following returns a feed with a framework and a task, and a Sight of it that has been read once.
func following(t *testing.T, f *master.Framework) (*feed.Feed[master.State, master.Change], *Sight) {
	from, x := &feed.Feed[master.State, master.Change]{}, NewIndex(auth.NewControl(nil))
	from.Publish(emptyState(), nil)
	go x.Run(t.Context(), from)
	synctest.Wait()
	s, err := x.Sight(t.Context(), auth.Principal{Name: "a"})
	if err != nil {
		t.Fatal(err)
	}
	from.Publish(emptyState(), []master.Change{master.FrameworkChange{New: f}, master.TaskChange{New: &master.Task{ID: "t", Framework: f.ID}}})
	step()
	if err := s.Read(t.Context(), func() {}); err != nil {
		t.Fatal(err)
	}
	return from, s
}

// step lets the Index take the next changes. It uses the fake clock.
func step() {
	time.Sleep(interval)
	synctest.Wait()
}

// A page can keep a Sight without reading it. Each version of a task keeps a description of its framework in memory.
func TestUnreadSightKeepsFewOldDescriptions(t *testing.T) {
	t.Parallel()
	for size, most := range map[int]int{1 << 20: maxLag >> 20, 100: int(maxWait/interval) + 3} {
		synctest.Test(t, func(t *testing.T) {
			f := &master.Framework{ID: "f"}
			from, s := following(t, f)
			var kept []weak.Pointer[byte]
			for i := range 25 {
				old := f
				f = &master.Framework{ID: "f", Encoded: bytes.Repeat([]byte{byte(i)}, size)}
				kept = append(kept, weak.Make(&f.Encoded[0]))
				from.Publish(emptyState(), []master.Change{master.FrameworkChange{Old: old, New: f}})
				step()
				runtime.GC()
				if kept = slices.DeleteFunc(kept, func(p weak.Pointer[byte]) bool { return p.Value() == nil }); len(kept) > most {
					t.Fatalf("%d descriptions of %d bytes are in memory", len(kept), size)
				}
			}
			if err := s.Read(t.Context(), func() {}); err != nil || s.Tasks.Active != 1 {
				t.Errorf("the Sight has %d tasks: %v", s.Tasks.Active, err)
			}
		})
	}
}

func TestUnreadSightKeepsNoOldState(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		from, s := following(t, &master.Framework{ID: "f"})
		old := weak.Make(from.State())
		from.Publish(emptyState(), nil)
		step()
		if runtime.GC(); old.Value() != nil {
			t.Error("the state of the last Read is still in memory")
		}
		runtime.KeepAlive(s)
	})
}
