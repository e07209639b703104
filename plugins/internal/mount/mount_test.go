//go:build linux

package mount

import (
	"os"
	"path/filepath"
	"testing"
)

func TestAt(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	link := filepath.Join(dir, "link")
	if err := os.Symlink("/proc", link); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]bool{"/proc": true, "/proc/tty": false, dir: false, link: false, filepath.Join(dir, "missing"): false} {
		if got, err := At(t.Context(), path); got != want || err != nil {
			t.Errorf("%s: got %v, %v, want %v", path, got, err, want)
		}
	}
}

// Tenants decide how many mounts the machine has, so the work must not depend on that. Reading the list takes several allocations for each.
func TestAtIgnoresOtherMounts(t *testing.T) { //nolint:paralleltest // it counts allocations
	dir := t.TempDir()
	if n := testing.AllocsPerRun(10, func() { _, _ = At(t.Context(), dir) }); n > 15 {
		t.Errorf("At takes %v allocations, want at most 15", n)
	}
}
