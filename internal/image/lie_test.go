//go:build linux

package image_test

import (
	"io"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/partial"

	"github.com/mezzo-cluster/mezzo/internal/image"
)

// described is a layer with a custom descriptor in the manifest.
type described struct {
	v1.Layer
	as v1.Descriptor
}

func (d described) Descriptor() (*v1.Descriptor, error) { return &d.as, nil }

// describedAs returns an image with the first layer of another one, and a changed description of that layer.
func describedAs(t *testing.T, from v1.Image, change func(*v1.Descriptor)) v1.Image {
	t.Helper()
	layer := firstLayer(t, from)
	d, err := partial.Descriptor(layer)
	if err != nil {
		t.Fatal(err)
	}
	as := *d
	change(&as)
	i, err := mutate.AppendLayers(empty.Image, described{layer, as})
	if err != nil {
		t.Fatal(err)
	}
	return i
}

func firstLayer(t *testing.T, i v1.Image) v1.Layer {
	t.Helper()
	layers, err := i.Layers()
	if err != nil {
		t.Fatal(err)
	}
	return layers[0]
}

// A manifest can contain a layer's data, and registries don't check that. Wrong data must not be unpacked, because that would hold up
// other pulls of the real layer.
func TestDataInManifest(t *testing.T) {
	t.Parallel()
	h, honest := newHub(t), build(t, "base")
	withDataOf := func(i v1.Image) v1.Image {
		compressed, err := firstLayer(t, i).Compressed()
		if err != nil {
			t.Fatal(err)
		}
		defer compressed.Close()
		data, err := io.ReadAll(compressed)
		if err != nil {
			t.Fatal(err)
		}
		return describedAs(t, honest, func(d *v1.Descriptor) { d.Data, d.Size = data, int64(len(data)) })
	}
	s := open(t, t.TempDir())
	_, err := pullNow(t, s, image.Request{Name: h.pushImage("liar/app", withDataOf(build(t, "huge")))})
	mustFail(t, "wrong data", err, "the data in its manifest doesn't match the digest of layer")
	if got := content(t, s, mustPull(t, s, h.pushImage("team/app", withDataOf(honest)))); got != "base" {
		t.Errorf("with the right data, the container sees %q", got)
	}
}
