package trash

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// If a task moves the current folder elsewhere, the way back up must not lead to other tasks' files.
func TestMovedWhileEmptied(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, "box", "a", "b"), 0o755); err != nil {
		t.Fatal(err)
	}
	box, err := os.OpenRoot(filepath.Join(dir, "box"))
	if err != nil {
		t.Fatal(err)
	}
	defer box.Close()
	a, above, err := step(box, nil)
	if err = errors.Join(err, os.Rename(filepath.Join(dir, "box", "a"), filepath.Join(dir, "a"))); err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	if next, _, err := step(a, above); next != nil || err != nil {
		t.Errorf("step goes on with %v, %v", next, err)
	}
}
