//go:build linux

package disk

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func newIsolator(t *testing.T, c Config) *Isolator {
	t.Helper()
	c.Interval = 10 * time.Millisecond
	i, err := New(t.Context(), sdk.Host{Logger: slog.New(slog.DiscardHandler), DataDir: t.TempDir()}, c)
	if err != nil {
		t.Fatal(err)
	}
	return i
}

// specOf returns a container with a disk resource in MB. 0 is none.
func specOf(t *testing.T, sandbox string, mb int) isolator.Spec {
	t.Helper()
	s := isolator.Spec{Container: isolator.Container{ID: "c", Instance: "i"}, Sandbox: sandbox}
	if mb > 0 {
		var err error
		if s.Resources, err = resource.New(resource.Resource{Name: "disk", Kind: resource.KindScalar, Scalar: resource.Scalar(mb * 1000)}); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func (i *Isolator) start(t *testing.T, s isolator.Spec) (isolator.Container, <-chan isolator.Limitation) {
	t.Helper()
	plan, err := i.Prepare(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	c := s.Container
	c.Handle = plan.Handle
	return c, i.follow(t, c)
}

// follow returns a channel with the container's limitations, which is closed when Watch returns.
func (i *Isolator) follow(t *testing.T, c isolator.Container) <-chan isolator.Limitation {
	out := make(chan isolator.Limitation, 1)
	t.Cleanup(func() { // Watch opens the sandbox, which can't be unmounted then
		for range out {
		}
	})
	go func() {
		defer close(out)
		if err := i.Watch(t.Context(), isolator.WatchRequest{Container: c}, func(l isolator.Limitation) error { out <- l; return nil }); err != nil {
			t.Error(err)
		}
	}()
	return out
}

func (i *Isolator) usageOf(t *testing.T, c isolator.Container) (isolator.Usage, bool) {
	t.Helper()
	all, err := i.Usage(t.Context(), isolator.UsageRequest{Containers: []isolator.Container{c}})
	if err != nil {
		t.Fatal(err)
	}
	u, ok := all[c.ID]
	return u, ok
}

// patience is how long the tests wait, on a machine that may be very busy.
const patience = 2 * time.Minute

// receive returns the next limitation, or false if Watch has returned without one.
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

// until waits for a condition.
func until(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !condition(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func TestKill(t *testing.T) {
	t.Parallel()
	i, dir, layer := newIsolator(t, Config{OverQuota: killTask}), t.TempDir(), t.TempDir()
	s := specOf(t, dir, 10)
	s.ImageWrites = []string{layer}
	c, _ := i.start(t, s)
	makeFile(t, 6<<20, dir, "file")
	until(t, "the file is measured", func() bool {
		u, _ := i.usageOf(t, c)
		return u.DiskUsedBytes != nil && *u.DiskUsedBytes >= 6<<20 && *u.DiskLimitBytes == 10<<20
	})
	// After a restart, the plugin knows the container again, and what it writes to its image counts, too.
	i = newIsolator(t, Config{OverQuota: killTask})
	if unknown, err := i.Recover(t.Context(), isolator.RecoverRequest{Containers: []isolator.Container{c}}); err != nil || len(unknown) > 0 {
		t.Fatal(unknown, err)
	}
	reached := i.follow(t, c)
	makeFile(t, 6<<20, layer, "upper", "file")
	l, _ := receive(t, reached)
	if l.Reason != isolator.LimitationDisk || l.Limit != 10<<20 || l.Used <= 10<<20 || !l.Resources.Equal(s.Resources) ||
		!strings.HasPrefix(l.Message, "Disk usage (") || !strings.HasSuffix(l.Message, "B) exceeds quota (10MB)") {
		t.Errorf("got limitation %+v", l)
	}
	if err := i.Cleanup(t.Context(), isolator.CleanupRequest{Container: c}); err != nil {
		t.Error(err)
	}
	if _, ok := receive(t, reached); ok {
		t.Error("the limitation was reported twice")
	}
	if u, ok := i.usageOf(t, c); ok {
		t.Errorf("after Cleanup, the container uses %+v", u)
	}
}

// Without a disk resource, or if the operator wants only figures, tasks can write what they want.
func TestNoLimit(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		over string
		mb   int
	}{"no resource": {killTask, 0}, "report": {"report", 1}} {
		i, dir := newIsolator(t, Config{OverQuota: c.over}), t.TempDir()
		makeFile(t, 5<<20, dir, "file")
		container, reached := i.start(t, specOf(t, dir, c.mb))
		until(t, "the file is measured", func() bool {
			u, _ := i.usageOf(t, container)
			return u.DiskUsedBytes != nil && *u.DiskUsedBytes >= 5<<20
		})
		if err := i.Cleanup(t.Context(), isolator.CleanupRequest{Container: container}); err != nil {
			t.Error(err)
		}
		if l, ok := receive(t, reached); ok {
			t.Errorf("%s: got limitation %+v", name, l)
		}
	}
}

func TestConfig(t *testing.T) {
	t.Parallel()
	for path, c := range map[string]Config{"over_quota": {OverQuota: denyWrites}, "last_project_id": {FirstID: 2, LastID: 1}} {
		_, err := New(t.Context(), sdk.Host{}, c)
		var problem *sdk.ConfigProblem
		if !errors.As(err, &problem) || problem.Path[0] != path {
			t.Errorf("got error %v, want one about %s", err, path)
		}
	}
	i := newIsolator(t, Config{Method: methodXFS, FirstID: 1, LastID: 2})
	if _, err := i.Prepare(t.Context(), specOf(t, "/proc", 1)); sdk.CodeOf(err) != sdk.FailedPrecondition || !strings.Contains(err.Error(), "isn't on XFS") {
		t.Error(err)
	}
}

func TestBytesText(t *testing.T) {
	t.Parallel()
	for n, want := range map[uint64]string{0: "0B", 1: "1B", 1025: "1025B", 2048: "2KB", 10 << 20: "10MB", 3 << 30: "3GB", 5000 << 40: "5000TB"} {
		if got := bytesText(n); got != want {
			t.Errorf("%d: got %s, want %s", n, got, want)
		}
	}
}
