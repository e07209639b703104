//go:build linux

package image_test

import (
	"fmt"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/image"
)

// A pull that finds the disk full removes unused images, least recently used first, and only as many as it takes.
func TestPullMakesRoom(t *testing.T) {
	t.Parallel()
	h := newHub(t)
	push := func(name string, folders int) string {
		path := name
		for n := range folders {
			path += fmt.Sprint("/", n)
		}
		return h.push(name, path)
	}
	disk := t.TempDir()
	if err := unix.Mount("images", disk, "tmpfs", 0, "nr_inodes=400"); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(disk, unix.MNT_DETACH)
	s := open(t, disk, func(c *image.Config) { c.Backend = "copy" })
	pullFor := func(container, name string) error {
		_, err := s.Pull(t.Context(), container, image.Request{Name: name}, func(string) {})
		return err
	}
	// Three images fit on the disk.
	used, older, newer, next := push("used", 100), push("older", 100), push("newer", 100), push("next", 100)
	wantCached := func(want ...string) {
		t.Helper()
		for _, name := range []string{used, older, newer, next} {
			if cached := s.Cached("probe", image.Request{Name: name}) != nil; cached != slices.Contains(want, name) {
				t.Errorf("%s is cached: %t", name, cached)
			}
		}
		if err := s.Remove("probe"); err != nil {
			t.Fatal(err)
		}
	}
	for n, name := range []string{used, older, newer, next} {
		container := fmt.Sprint("c", n)
		if err := pullFor(container, name); err != nil {
			t.Fatal(err)
		}
		if name == used {
			continue
		}
		if err := s.Remove(container); err != nil {
			t.Fatal(err)
		}
	}
	wantCached(used, newer, next)

	mustFail(t, "an image that is too large", pullFor("large", push("large", 350)), "no space left on device")
	wantCached(used)
	var fs unix.Statfs_t
	if err := unix.Statfs(disk, &fs); err != nil || fs.Ffree < 250 {
		t.Errorf("when the pull has failed, only %d inodes are free: %v", fs.Ffree, err)
	}
}
