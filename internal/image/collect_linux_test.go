package image_test

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/mezzo-cluster/mezzo/internal/image"
)

// If the disk is filling up, unused images are removed without waiting for the sweep that runs every minute.
func TestImagesGoWhileTheDiskFillsUp(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	name, folder := newHub(t).push("unused", "unused"), t.TempDir()
	must(syscall.Mount("tmpfs", folder, "tmpfs", 0, "size=10m"))
	t.Cleanup(func() { _ = syscall.Unmount(folder, syscall.MNT_DETACH) })
	s := open(t, folder)
	mustPull(t, s, name)
	must(s.Remove(t.Name()))
	s.Close()
	s.Settle()
	synctest.Test(t, func(t *testing.T) {
		s := open(t, folder, func(c *image.Config) { c.Headroom = 0.1 })
		go s.Watch(t.Context())
		synctest.Wait()
		descriptions := func() int {
			all, _ := os.ReadDir(filepath.Join(folder, "images"))
			return len(all)
		}
		before := descriptions()
		must(os.WriteFile(filepath.Join(folder, "large"), make([]byte, 9<<20), 0o600))
		time.Sleep(2 * time.Second)
		if after := descriptions(); before != 1 || after != 0 {
			t.Errorf("the store had %d images, and has %d", before, after)
		}
	})
}

func TestIsolatedPullStopsBeforeTheDiskIsFull(t *testing.T) {
	t.Parallel()
	layer, err := random.Layer(30<<20, types.DockerLayer)
	if err != nil {
		t.Fatal(err)
	}
	large, err := mutate.AppendLayers(build(t, "small"), layer)
	if err != nil {
		t.Fatal(err)
	}
	name, folder := newHub(t).pushImage("large", large), t.TempDir()
	if err := syscall.Mount("tmpfs", folder, "tmpfs", 0, "size=28m"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(folder, syscall.MNT_DETACH) })
	s := open(t, folder, func(c *image.Config) { c.Sources.Isolated = true })
	if _, err := pullNow(t, s, image.Request{Name: name}); err == nil || !strings.Contains(err.Error(), "already taken more") {
		t.Errorf("got %v", err)
	}
}
