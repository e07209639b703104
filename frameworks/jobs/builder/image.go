package builder

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// Image is an image that a builder has saved. Its layers are compressed while they're read, and always in the same way. So a layer has the
// same digest in every image, however the builder stores it.
type Image struct {
	v1.Image
	// ID is the digest of the manifest.
	ID string
	// Platform is such as "linux/amd64", without a variant.
	Platform string
}

func readImage(ctx context.Context, path string, known digests) (*Image, error) {
	saved, err := tarball.ImageFromPath(path, nil)
	if err != nil {
		return nil, err
	}
	config, err := saved.ConfigFile()
	if err != nil {
		return nil, err
	}
	a := &archive{Image: saved}
	for _, id := range config.RootFS.DiffIDs {
		l, err := a.openLayer(id, known)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		a.layers = append(a.layers, l)
	}
	image, err := partial.CompressedToImage(a)
	if err != nil {
		return nil, err
	}
	digest, err := image.Digest()
	return &Image{Image: image, ID: digest.String(), Platform: config.OS + "/" + config.Architecture}, err
}

// archive implements partial.CompressedImageCore. It has the saved image's configuration, and a manifest of its own.
type archive struct {
	v1.Image
	layers []*layer
}

func (a *archive) openLayer(id v1.Hash, known digests) (*layer, error) {
	content, err := a.LayerByDiffID(id)
	if err != nil {
		return nil, err
	}
	l := &layer{content: content, descriptor: known.get(id)}
	if l.descriptor.Size > 0 {
		return l, nil
	}
	compressed, err := l.Compressed()
	if err != nil {
		return nil, err
	}
	defer compressed.Close()
	l.descriptor.MediaType = types.DockerLayer
	if l.descriptor.Digest, l.descriptor.Size, err = v1.SHA256(compressed); err != nil {
		return nil, err
	}
	known.put(id, l.descriptor)
	return l, nil
}

// RawManifest returns the manifest.
func (a *archive) RawManifest() ([]byte, error) {
	config, err := a.RawConfigFile()
	if err != nil {
		return nil, err
	}
	m := v1.Manifest{SchemaVersion: 2, MediaType: types.DockerManifestSchema2, Config: v1.Descriptor{MediaType: types.DockerConfigJSON}}
	if m.Config.Digest, m.Config.Size, err = v1.SHA256(bytes.NewReader(config)); err != nil {
		return nil, err
	}
	for _, l := range a.layers {
		m.Layers = append(m.Layers, l.descriptor)
	}
	return json.Marshal(m)
}

// LayerByDigest returns a layer.
func (a *archive) LayerByDigest(digest v1.Hash) (partial.CompressedLayer, error) {
	for _, l := range a.layers {
		if l.descriptor.Digest == digest {
			return l, nil
		}
	}
	return nil, fmt.Errorf("the image has no layer %s", digest)
}

// layer implements partial.CompressedLayer.
type layer struct {
	content    v1.Layer
	descriptor v1.Descriptor
}

func (l *layer) Digest() (v1.Hash, error)            { return l.descriptor.Digest, nil }
func (l *layer) Size() (int64, error)                { return l.descriptor.Size, nil }
func (l *layer) MediaType() (types.MediaType, error) { return l.descriptor.MediaType, nil }

// Compressed compresses the layer again for each call.
func (l *layer) Compressed() (io.ReadCloser, error) {
	content, err := l.content.Uncompressed()
	if err != nil {
		return nil, err
	}
	r, w := io.Pipe()
	go func() {
		defer content.Close()
		compressor, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // the level is valid
		_, err := io.Copy(compressor, content)
		w.CloseWithError(cmp.Or(err, compressor.Close()))
	}()
	return r, nil
}

// digests is a folder that caches the descriptors of compressed layers, by the digests of their content. Without it, a changed line of
// code would compress the whole image. It's empty for a user without a cache folder.
type digests string

// userDigests has a folder for each version of Go, because another one may compress differently.
func userDigests() digests {
	dir, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	return digests(filepath.Join(dir, "mezzo", "layers", runtime.Version()))
}

// get returns an empty descriptor for an unknown layer.
func (d digests) get(id v1.Hash) (descriptor v1.Descriptor) {
	data, err := os.ReadFile(filepath.Join(string(d), id.Hex))
	if d == "" || err != nil || json.Unmarshal(data, &descriptor) != nil {
		return v1.Descriptor{}
	}
	return descriptor
}

// put ignores errors, which only cost time.
func (d digests) put(id v1.Hash, descriptor v1.Descriptor) {
	data, err := json.Marshal(descriptor)
	if d != "" && err == nil && os.MkdirAll(string(d), 0o700) == nil {
		_ = os.WriteFile(filepath.Join(string(d), id.Hex), data, 0o600)
	}
}
