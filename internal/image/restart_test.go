//go:build linux

package image_test

import (
	"context"
	"os"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/image"
)

// A tenant can leave a thousand large configurations in the store. They must not slow down a restart. The test counts allocations, so
// it doesn't run in parallel.
func TestStartSkipsConfigurations(t *testing.T) {
	const images = 20
	folder, layer, labels := t.TempDir(), "sha256:"+strings.Repeat("0", 64), map[string]string{}
	for i := range 2000 {
		labels[strconv.Itoa(i)] = strings.Repeat("x", 100)
	}
	s := open(t, folder, func(c *image.Config) {
		c.Pull = func(_ context.Context, job image.Job, _ func(string), deliver func(*image.Image) error) error {
			return deliver(&image.Image{Name: job.Name, Digest: layer, Layers: []string{layer}, Labels: labels})
		}
	})
	if err := os.Mkdir(image.LayerFolder(folder, layer), 0o700); err != nil {
		t.Fatal(err)
	}
	for i := range images {
		mustPull(t, s, strconv.Itoa(i))
	}
	s, before, after := reopen(t, s, folder)
	if n := (after.TotalAlloc - before.TotalAlloc) / images; n > 50<<10 {
		t.Errorf("opening the store allocated %d bytes for each image", n)
	}
	if i := s.Cached("container", image.Request{Name: "0"}); i == nil || len(i.Labels) != len(labels) {
		t.Error("the image or its labels are lost")
	}
}

// A tenant can also leave 50,000 layers. Only the first agent after a reboot has to look at each of them.
func TestRestartSkipsLayers(t *testing.T) {
	folder, many := t.TempDir(), &image.Image{Name: "many"}
	s := open(t, folder, func(c *image.Config) {
		c.Pull = func(_ context.Context, _ image.Job, _ func(string), deliver func(*image.Image) error) error {
			return deliver(many)
		}
	})
	for i := range 500 {
		many.Layers = append(many.Layers, strconv.Itoa(i))
		if err := os.Mkdir(image.LayerFolder(folder, strconv.Itoa(i)), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	mustPull(t, s, "many")
	s, before, after := reopen(t, s, folder)
	if n := (after.Mallocs - before.Mallocs) / 500; n > 6 {
		t.Errorf("opening the store made %d allocations for each layer", n)
	}
	if s.Cached("container", image.Request{Name: "many"}) == nil {
		t.Error("the image is lost")
	}
}

// reopen closes a store and opens it again. It returns the memory statistics from before and after the opening.
func reopen(t *testing.T, old *image.Store, folder string) (s *image.Store, before, after runtime.MemStats) {
	t.Helper()
	old.Close()
	old.Settle()
	runtime.ReadMemStats(&before)
	s = open(t, folder)
	runtime.ReadMemStats(&after)
	return s, before, after
}
