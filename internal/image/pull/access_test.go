//go:build linux

package pull

import (
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/random"
)

// countedImage counts how often it's asked for a layer.
type countedImage struct {
	v1.Image
	asked int
}

func (i *countedImage) LayerByDiffID(h v1.Hash) (v1.Layer, error) {
	i.asked++
	return i.Image.LayerByDiffID(h)
}

// Looking up a layer is slow if the image's configuration is huge. So a pull doesn't do it again while others wait for the layer.
func TestLayersAreLookedUpOnce(t *testing.T) {
	t.Parallel()
	i, err := random.Image(1, 1)
	if err != nil {
		t.Fatal(err)
	}
	c, err := i.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	counted := &countedImage{Image: i}
	found := &source{Image: counted, remote: true}
	for range 3 {
		if _, err := found.blob(c.RootFS.DiffIDs[0].String()); err != nil {
			t.Fatal(err)
		}
	}
	if counted.asked != 1 {
		t.Errorf("the layer was looked up %d times", counted.asked)
	}
}
