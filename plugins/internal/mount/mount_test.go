//go:build linux

package mount

import (
	"context"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestAt(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	link := filepath.Join(dir, "link")
	if err := os.Symlink("/proc", link); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]bool{"/proc": true, "/proc/tty": false, dir: false, link: false, filepath.Join(dir, "missing"): false} {
		if got, err := new(Prober).At(t.Context(), path); got != want || err != nil {
			t.Errorf("%s: got %v, %v, want %v", path, got, err, want)
		}
	}
}

// Tenants decide how many mounts the machine has, so the work must not depend on that. Reading the list takes several allocations for each.
func TestAtIgnoresOtherMounts(t *testing.T) { //nolint:paralleltest // it counts allocations
	dir, p := t.TempDir(), &Prober{}
	if n := testing.AllocsPerRun(10, func() { _, _ = p.At(t.Context(), dir) }); n > 15 {
		t.Errorf("At takes %v allocations, want at most 15", n)
	}
}

func TestHangingFileSystemKeepsFewThreads(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var p Prober
		var hanging atomic.Int64
		answer := make(chan error)
		defer close(answer)
		for range 10 * maxHanging {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if _, answers := p.ask(ctx, "/hangs", func() error { hanging.Add(1); return <-answer }); answers {
				t.Error("the file system has answered")
			}
			cancel()
		}
		if n := hanging.Load(); n != maxHanging {
			t.Errorf("%d calls hang, want %d", n, maxHanging)
		}
		if err, answers := p.ask(t.Context(), "/other", func() error { return os.ErrNotExist }); !answers || !os.IsNotExist(err) {
			t.Errorf("another file system: got %v, %v", err, answers)
		}
	})
}
