package builder

import (
	"fmt"
	"io"
	"slices"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// Image is an image that a builder has saved. Its layers stay on disk, and are compressed deterministically as they're read.
type Image struct {
	v1.Image
	// ID is the manifest's digest. Platform is a string such as "linux/amd64".
	ID, Platform string
	// Local is the name by which the builder knows the image, until the builder is closed.
	Local string
}

func readImage(path string) (*Image, error) {
	image, err := tarball.ImageFromPath(path, nil)
	if err != nil {
		return nil, err
	}
	config, err := image.ConfigFile()
	if err != nil {
		return nil, err
	}
	layers, err := image.Layers()
	if err == nil && slices.ContainsFunc(layers, isStillCompressed) {
		image, err = reassemble(config, layers)
	}
	if err != nil {
		return nil, err
	}
	digest, err := image.Digest()
	return &Image{Image: image, ID: digest.String(), Platform: config.OS + "/" + config.Architecture}, err
}

// isStillCompressed reports whether package tarball has mistaken a compressed layer for a plain one. It takes all layers
// to be like the first, but Docker's containerd store keeps each layer as it came.
func isStillCompressed(layer v1.Layer) bool {
	content, err := layer.Uncompressed()
	if err != nil {
		return false // computing the digest reports the error
	}
	defer content.Close()
	const gzip, zstd = "\x1f\x8b\x08", "\x28\xb5\x2f"
	start, _ := io.ReadAll(io.LimitReader(content, int64(len(gzip))))
	return string(start) == gzip || string(start) == zstd
}

// reassemble makes an image in which each layer is compressed once.
func reassemble(config *v1.ConfigFile, layers []v1.Layer) (image v1.Image, err error) {
	for n, layer := range layers {
		if layers[n], err = tarball.LayerFromOpener(layer.Uncompressed); err != nil {
			return nil, fmt.Errorf("read layer %d: %w", n+1, err)
		}
	}
	if image, err = mutate.AppendLayers(empty.Image, layers...); err != nil {
		return nil, err
	}
	return mutate.ConfigFile(image, config)
}
