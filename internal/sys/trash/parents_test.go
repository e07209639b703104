package trash

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// Even a failed attempt to remove a folder locks its parent, and a task can make that attempt wait.
func TestOnlyEmptyParentsAreTried(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	empty := filepath.Join(root, "used", "empty")
	for _, dir := range []string{empty, filepath.Join(root, "used", "other")} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	var tried []string
	removeParents(root, filepath.Join(empty, "box"), func(dir string) error {
		tried = append(tried, dir)
		return os.Remove(dir)
	})
	if !slices.Equal(tried, []string{empty}) {
		t.Errorf("tried to remove %v, want only %s", tried, empty)
	}
}
