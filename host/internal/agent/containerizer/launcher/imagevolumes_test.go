//go:build linux

package launcher

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/image"
)

// An image's configuration can take milliseconds to decode. A task can have a hundred image volumes, and none needs it.
func TestImageVolumesSkipConfigurations(t *testing.T) { //nolint:paralleltest // it counts allocations
	large := &image.Image{Name: "large", Layers: []string{"a"}, Labels: map[string]string{}}
	for i := range 2000 {
		large.Labels[fmt.Sprint(i)] = "value"
	}
	l := launcherWith(t, large)
	allocations := testing.AllocsPerRun(1, func() {
		c := l.newContainer(rand.Text(), record{})
		c.spec.ImageVolumes = []containerizer.ImageVolume{{Image: containerizer.Image{Name: large.Name}, Path: "/v"}}
		if err := l.prepareImageVolumes(t.Context(), c, &merged{}); err != nil {
			t.Error(err)
		}
	})
	if int(allocations) > len(large.Labels) {
		t.Errorf("a volume takes %v allocations", allocations)
	}
}

// launcherWith returns a launcher whose store has an image. All of its layers must be the same.
func launcherWith(t *testing.T, i *image.Image) *Launcher {
	t.Helper()
	folder := t.TempDir()
	store, err := image.New(image.Config{
		Folder: folder, Backend: "overlay", Log: slog.New(slog.DiscardHandler),
		Pull: func(_ context.Context, _ image.Job, _ func(string), deliver func(*image.Image) error) error {
			return deliver(i)
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	layer := image.LayerFolder(folder, i.Layers[0])
	if err := os.MkdirAll(filepath.Join(layer, image.Content), 0o700); err != nil {
		t.Fatal(err)
	}
	// Otherwise, the store writes this file in the background, possibly while the test's folder is being removed.
	if err := os.WriteFile(filepath.Join(layer, "synced"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := store.Pull(t.Context(), "first", image.Request{Name: i.Name}, func(string) {}); err != nil {
		t.Fatal(err)
	}
	return &Launcher{images: store, ctx: t.Context(), config: Config{Store: forgetful{}, Images: &image.Config{}}}
}

// Thousands of containers can have the same image, and each keeps the list of its layers.
func TestContainersShareLayers(t *testing.T) {
	t.Parallel()
	l := launcherWith(t, &image.Image{Name: "shared", Layers: []string{"a"}})
	firstLayer := func(id string) *string {
		c := l.newContainer(id, record{})
		c.spec = containerizer.Spec{Idle: true, Image: &containerizer.Image{Name: "shared"}}
		if err := l.prepareImage(t.Context(), c, &merged{}); err != nil {
			t.Fatal(err)
		}
		return &c.record.Image.Layers[0]
	}
	if firstLayer("one") != firstLayer("two") {
		t.Error("each container has its own list")
	}
}
