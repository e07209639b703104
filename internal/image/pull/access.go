//go:build linux || windows

package pull

import (
	"os"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/partial"

	"github.com/mezzo-cluster/mezzo/internal/image"
	"github.com/mezzo-cluster/mezzo/internal/sys/diskguard"
)

// An image names its layers by their digests, and anyone can push an image that names somebody else's. So a layer that the store
// has may only be used by a pull that could download it, too. The store remembers where each layer was downloaded from:
//
//   - If this image comes from the same repository, whoever could read the image's manifest can read its layers.
//   - If it comes from another repository of the same registry, the registry says whether it would send the layer.
//   - Otherwise the layer is downloaded again. What another registry says about it proves nothing.

// use reports whether the pull may use a layer that the store has, and keeps the layer there if so.
func (p *puller) use(found *source, digest string) bool {
	if !p.hold(digest) {
		return false
	}
	blob, err := found.blob(digest)
	if err != nil {
		return false
	}
	folder := image.LayerFolder(p.job.Folder, digest)
	if isFile(image.OriginFile(folder, found.repository, blob)) {
		return true
	}
	if !found.remote || !isFile(image.OriginFile(folder, found.origin, blob)) {
		return false
	}
	layer, err := found.layer(digest)
	if err != nil {
		return false
	}
	if ok, err := partial.Exists(layer); err != nil || !ok {
		return false
	}
	return found.remember(folder, digest) == nil
}

func isFile(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}

// remember notes that a layer in the store can be downloaded from here.
func (s *source) remember(folder, digest string) error {
	blob, err := s.blob(digest)
	if err != nil {
		return err
	}
	for _, place := range []string{s.repository, s.origin} {
		if err := os.WriteFile(image.OriginFile(folder, place, blob), nil, 0o600); err != nil {
			return err
		}
	}
	return image.TrimOrigins(folder)
}

// blob returns the digest by which the image's registry knows a layer, which is that of the compressed layer.
func (s *source) blob(digest string) (string, error) {
	if !s.remote {
		return digest, nil
	}
	layer, err := s.layer(digest)
	if err != nil {
		return "", err
	}
	blob, err := layer.Digest()
	return blob.String(), err
}

// layer returns a layer of the image by the digest of its content. It caches the result, because the library decodes the image's whole
// configuration for each lookup. With a huge configuration, that would delay other pulls that are waiting for the layer.
func (s *source) layer(digest string) (v1.Layer, error) {
	if known, ok := s.layers.Load(digest); ok {
		return known.(v1.Layer), nil //nolint:forcetypeassert // stored below
	}
	hash, err := v1.NewHash(digest)
	if err != nil {
		return nil, err
	}
	layer, err := s.LayerByDiffID(hash)
	if err == nil {
		s.layers.Store(digest, layer)
	}
	return layer, err
}

// hold keeps a layer in the store until the pull has ended. It returns false if the store doesn't have the layer.
func (p *puller) hold(digest string) bool {
	lock, err := image.Lock(image.LayerFolder(p.job.Folder, digest), false)
	if err == nil {
		p.keep(lock)
	}
	return err == nil
}

// holdStaging keeps the store from removing the pull's staging folder, even if the agent dies first.
func (p *puller) holdStaging() error {
	lock, err := image.Lock(p.job.Staging, false)
	if err != nil {
		return err
	}
	p.keep(lock)
	if p.job.Sources.Isolated {
		p.room.Guard = diskguard.New(lock)
	}
	return nil
}

func (p *puller) keep(lock *os.File) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.held = append(p.held, lock)
}

// release lets the store remove the layers that the pull has kept there.
func (p *puller) release() {
	for _, lock := range p.held {
		_ = lock.Close()
	}
}
