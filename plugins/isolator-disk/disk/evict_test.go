//go:build linux

package disk

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// smallDisk is an evictor that keeps 8 MiB free on a 100 MiB disk. It only runs when the test calls step.
type smallDisk struct {
	*evictor
	t    *testing.T
	root string
}

func newSmallDisk(t *testing.T) *smallDisk {
	t.Helper()
	d := &smallDisk{t: t, root: t.TempDir(), evictor: newEvictor(newIsolator(t, Config{OverQuota: killTask}))}
	d.config.KeepFree = 1 << 30
	d.must(unix.Mount("tmpfs", d.root, "tmpfs", 0, "size=100m,nr_inodes=2000"))
	t.Cleanup(func() { _ = unix.Unmount(d.root, unix.MNT_DETACH) })
	return d
}

func (d *smallDisk) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

// add starts a container that requests and writes the given numbers of MiB. With an empty ID, add only writes the data.
// A container with the ID a.b is nested in container a.
func (d *smallDisk) add(id string, requested, written int) {
	d.t.Helper()
	s := specOf(d.t, filepath.Join(d.root, id), requested)
	s.Container.ID, s.Container.Parent = id, strings.TrimSuffix(id, filepath.Ext(id))
	d.must(os.MkdirAll(s.Sandbox, 0o700))
	d.must(os.WriteFile(filepath.Join(s.Sandbox, "file"), make([]byte, written<<20), 0o600))
	if id != "" {
		_, err := d.Prepare(d.t.Context(), s)
		d.must(err)
	}
}

// victim runs a step, and returns the ID of the evicted container, or "". That container is cleaned up, but its sandbox stays.
func (d *smallDisk) victim() string {
	d.t.Helper()
	ended := make(chan string, len(d.containers))
	done := make(chan struct{})
	defer close(done)
	d.mu.Lock()
	for id, c := range d.containers {
		go func() {
			select {
			case <-c.eviction:
				ended <- id
				_ = d.Cleanup(d.t.Context(), isolator.CleanupRequest{Container: isolator.Container{ID: id, Instance: "i"}})
			case <-done:
			}
		}()
	}
	d.mu.Unlock()
	d.spared = [2]uint64{}
	clear(d.retryAt[:])
	d.step(d.t.Context())
	if len(ended) == 0 {
		return ""
	}
	return <-ended
}

func TestWhoIsEvicted(t *testing.T) {
	t.Parallel()
	type task struct {
		id                 string
		requested, written int
	}
	for name, c := range map[string]struct {
		tasks []task
		want  string
	}{
		"enough is free":         {[]task{{"a", 0, 90}}, ""},
		"furthest above":         {[]task{{"within", 50, 49}, {"above", 20, 30}, {"none", 0, 15}}, "none"},
		"within the request":     {[]task{{"a", 99, 95}}, ""},
		"before volumes stop":    {[]task{{"", 0, 70}, {"a", 99, 27}}, "a"},
		"ending it is no cure":   {[]task{{"", 0, 94}, {"a", 99, 3}}, ""},
		"as a last resort":       {[]task{{"", 0, 30}, {"small", 10, 10}, {"large", 90, 60}}, "large"},
		"full of something else": {[]task{{"", 0, 91}, {"a", 0, 2}}, ""},
		"it takes what was left": {[]task{{"", 0, 93}, {"a", 0, 4}}, "a"},
		"hello on a full disk":   {[]task{{"", 0, 100}, {"hello", 0, 0}}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newSmallDisk(t)
			for _, task := range c.tasks {
				d.add(task.id, task.requested, task.written)
			}
			if got := d.victim(); got != c.want {
				t.Errorf("ended %q, want %q", got, c.want)
			}
		})
	}
}

func TestEvictionWaitsForTheSandboxToGo(t *testing.T) {
	t.Parallel()
	d := newSmallDisk(t)
	d.add("large", 0, 60)
	d.add("small", 0, 35)
	if first, second := d.victim(), d.victim(); first != "large" || second != "" {
		t.Errorf("ended %q, and then %q", first, second)
	}
}

func TestEvictionCountsWhatNestedContainersLeave(t *testing.T) {
	t.Parallel()
	d := newSmallDisk(t)
	d.add("other", 0, 35)
	d.add("parent", 0, 0)
	d.add("parent.child", 0, 60)
	d.must(d.Cleanup(t.Context(), isolator.CleanupRequest{Container: isolator.Container{ID: "parent.child", Instance: "i"}}))
	clear(d.freeing) // as if freeingTime had passed
	if got := d.victim(); got != "parent" {
		t.Errorf("ended %q", got)
	}
}

func TestEvictionForInodes(t *testing.T) {
	t.Parallel()
	d := newSmallDisk(t)
	d.add("large", 0, 60)
	d.add("many", 0, 0)
	for n := range 1950 {
		d.must(os.WriteFile(filepath.Join(d.root, "many", bytesText(uint64(n))), nil, 0o600))
	}
	many := d.find("many")
	if got := d.victim(); got != "many" {
		t.Fatalf("ended %q", got)
	}
	if message := many.evicted.Load().Message; !strings.Contains(message, "it has 1952 files") {
		t.Error(message)
	}
}

// With ExemptPartialGroups, the executor's own disk request must not become the limit for a task that requests no disk.
// That also holds after a restart.
func TestPartialGroups(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		setting bool
		mb      int
		want    uint64
	}{"exempt": {true, 0, 0}, "complete": {true, 1, 2 << 20}, "as in Mesos": {false, 0, 2 << 20}} {
		before, after := newIsolator(t, Config{ExemptPartialGroups: c.setting}), newIsolator(t, Config{})
		after.exempt = before.exempt
		executor, _ := before.start(t, specOf(t, t.TempDir(), 2))
		s := specOf(t, t.TempDir(), c.mb)
		s.Container.Parent, s.Container.ID, s.Task, s.ShareCgroups = executor.ID, "c.task", "task", true
		before.start(t, s)
		known := isolator.RecoverRequest{Instance: "i", Containers: []isolator.Container{executor}}
		if _, err := after.Recover(t.Context(), known); err != nil {
			t.Fatal(err)
		}
		if got, later := before.find("c").enforced(), after.find("c").enforced(); got != c.want || later != c.want {
			t.Errorf("%s: the limit is %d, and %d after a restart; want %d", name, got, later, c.want)
		}
	}
}
