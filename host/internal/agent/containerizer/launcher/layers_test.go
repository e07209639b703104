//go:build linux

package launcher

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/image"
)

// The agent keeps the name of each image volume twice, and a container can have a hundred of them.
func TestLongNamesOfVolumesCountAsLayers(t *testing.T) {
	t.Parallel()
	for _, one := range []struct{ nameBytes, want int }{{63, 1000}, {1024, 58}} {
		volumes := slices.Repeat([]*image.Image{{Name: strings.Repeat("n", one.nameBytes), Layers: []string{"a"}}}, 100)
		l, admitted := &Launcher{}, 0
		for l.claimLayers(&container{}, nil, volumes) == nil {
			admitted++
		}
		if admitted != one.want {
			t.Errorf("with names of %d bytes, %d containers are admitted, want %d", one.nameBytes, admitted, one.want)
		}
	}
}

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

// A principal's containers can mount only so many layers, as roots or as volumes. Those of an earlier agent count, too.
func TestLayersInUseAreLimited(t *testing.T) {
	t.Parallel()
	tall := &image.Image{Name: "tall", Layers: slices.Repeat([]string{"sha256:" + strings.Repeat("a", 64)}, 500)}
	l := launcherWith(t, tall)
	launch := func(id, principal string, prepare func(context.Context, *container, *merged) error, fits bool) *container {
		t.Helper()
		c, want := l.newContainer(id, record{Principal: principal}), containerizer.Image{Name: tall.Name}
		c.spec = containerizer.Spec{Principal: principal, Idle: true, Image: &want, ImageVolumes: []containerizer.ImageVolume{{Image: want, Path: "/v"}}}
		if err := prepare(t.Context(), c, &merged{}); (err == nil) != fits || !fits && !strings.Contains(err.Error(), "layers in all") {
			t.Fatalf("%s: the error is %v", id, err)
		}
		return c
	}
	for n := range mostLayersInUse/len(tall.Layers) - 2 {
		l.holdImages(l.newContainer(fmt.Sprint("old", n), record{Principal: "mallory", Image: tall}))
	}
	root := launch("root", "mallory", l.prepareImage, true)
	launch("volume", "mallory", l.prepareImageVolumes, true)
	refused := launch("refused-root", "mallory", l.prepareImage, false)
	launch("refused-volume", "mallory", l.prepareImageVolumes, false)
	launch("other-tenant", "shop", l.prepareImage, true)
	for _, c := range []*container{refused, root, root} {
		if err := l.removeImageFiles(c); err != nil {
			t.Fatal(err)
		}
	}
	launch("after-an-end", "mallory", l.prepareImage, true)
	launch("full-again", "mallory", l.prepareImage, false)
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
