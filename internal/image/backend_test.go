//go:build linux

package image_test

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/image"
)

// A store opens on a full disk, and still uses overlayfs once there is room.
func TestBackendAfterFullDisk(t *testing.T) {
	t.Parallel()
	for _, backend := range []string{"", "overlay"} {
		disk := t.TempDir()
		if err := unix.Mount("images", disk, "tmpfs", 0, "size=1m,nr_inodes=60"); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = unix.Unmount(disk, unix.MNT_DETACH) })
		folder := filepath.Join(disk, "images")
		open(t, folder)
		for n := 0; os.Mkdir(filepath.Join(disk, strconv.Itoa(n)), 0o700) == nil; {
			n++
		}
		s := open(t, folder, func(c *image.Config) { c.Backend = backend })
		if err := unix.Mount("images", disk, "tmpfs", unix.MS_REMOUNT, "nr_inodes=200"); err != nil {
			t.Fatal(err)
		}
		m, err := s.Mount("container", "/", &image.Image{}, func(image.CopyJob) error { return errors.New("it makes a copy") })
		if err != nil || m.Type != "overlay" {
			t.Errorf("backend %q: got %q, %v, want an overlay", backend, m.Type, err)
		}
	}
}

// A launcher may let the kernel truncate an overlay's options. A truncated path must not become a layer, because it could expose all images.
func TestCutOptions(t *testing.T) {
	t.Parallel()
	s, root := open(t, t.TempDir()), t.TempDir()
	m, err := s.Mount("container", "/", mustPull(t, s, newHub(t).push("app:1", "a", "b")), nil)
	if err != nil {
		t.Fatal(err)
	}
	options := strings.Join(m.Options[1:], ",")
	for end, c := range options {
		if (c == '/' || c == ',') && unix.Mount(m.Source, root, m.Type, 0, options[:end]) == nil {
			t.Errorf("mounted %s (unmount: %v)", options[:end], unix.Unmount(root, unix.MNT_DETACH))
		}
	}
}

// A kernel that has overlays for user namespaces gives them to such containers, and the attempt leaves nothing behind.
func TestMappedOverlay(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	if err := image.TryMappedOverlay(folder); err != nil {
		t.Fatal(err)
	}
	if left, _ := os.ReadDir(folder); len(left) > 0 {
		t.Errorf("it has left %v", left)
	}
	m, err := open(t, folder).MountMapped("container", "/", &image.Image{}, func(image.CopyJob) error { return errors.New("it makes a copy") })
	if err != nil || m.Type != "overlay" {
		t.Errorf("got %q, %v, want an overlay", m.Type, err)
	}
}

// A container's root has the usual mount points without a write, but they never hide the image's own files.
func TestMountPoints(t *testing.T) {
	t.Parallel()
	s := open(t, t.TempDir())
	i := mustPull(t, s, newHub(t).push("app:1", "sys"))
	for destination, want := range map[string]bool{"/": true, "/models": false} {
		root := t.TempDir()
		m, err := s.Mount("container", destination, i, nil)
		if err == nil {
			err = unix.Mount(m.Source, root, m.Type, 0, strings.Join(m.Options[1:], ","))
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = unix.Unmount(root, unix.MNT_DETACH) })
		if _, err := os.Stat(root + "/mnt/mesos/sandbox"); (err == nil) != want {
			t.Errorf("the sandbox's mount point in an image at %s: %v", destination, err)
		}
		if info, err := os.Stat(root + "/sys"); err != nil || info.IsDir() {
			t.Errorf("the image's file /sys is hidden (error: %v)", err)
		}
	}
}
