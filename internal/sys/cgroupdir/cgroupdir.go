// Package cgroupdir creates, lists and removes the folders of cgroups, which other programs may remove at any time.
package cgroupdir

import (
	"errors"
	"os"
	"path/filepath"
)

// Make creates a cgroup, and its parents if necessary. Like os.Mkdir, it fails if the cgroup exists.
// It tries several times, because an empty parent is removed with its last child.
func Make(folder string) error {
	const mode, tries = 0o755, 20
	var err error
	for range tries {
		if err = os.Mkdir(folder, mode); !errors.Is(err, os.ErrNotExist) {
			return err
		}
		// If a parent disappears during MkdirAll, it returns either error.
		above := os.MkdirAll(filepath.Dir(folder), mode)
		if above != nil && !errors.Is(above, os.ErrNotExist) && !errors.Is(above, os.ErrExist) {
			return above
		}
	}
	return err
}

// Children returns the names of a cgroup's direct children. A cgroup that doesn't exist has none.
func Children(folder string) ([]string, error) {
	entries, err := os.ReadDir(folder)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		if e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names, nil
}
