package image

import (
	"errors"
	"sync"
)

// ErrNoMappedOverlays means that the kernel refuses an overlay whose layers are on an ID-mapped mount.
var ErrNoMappedOverlays = errors.New("the kernel has no overlays for user namespaces, which came with Linux 5.19")

// mappedOverlays caches whether the kernel supports overlays on ID-mapped mounts. The zero value means unknown.
type mappedOverlays struct {
	mu      sync.Mutex
	support support
}

type support int

const (
	untried support = iota
	supported
	unsupported
)

func (m *mappedOverlays) missing() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.support == unsupported
}

// usesMappedOverlay is like usesOverlay, but for containers with user namespaces. It tries a mount instead of checking
// the kernel version, because distributions backport features.
func (s *Store) usesMappedOverlay(folder string) (bool, error) {
	overlay, err := s.usesOverlay(folder)
	if !overlay || s.config.Backend == "overlay" {
		return overlay, err
	}
	s.mapped.mu.Lock()
	defer s.mapped.mu.Unlock()
	if s.mapped.support != untried {
		return s.mapped.support == supported, nil
	}
	switch err := TryMappedOverlay(folder); {
	case err == nil:
		s.mapped.support = supported
	case errors.Is(err, ErrNoMappedOverlays):
		s.mapped.support = unsupported
		s.config.Log.Warn("each container with a user namespace gets its own copy of its image, which takes time and disk space", "error", err)
	} // after any other error, copying wouldn't work either, so let the launch fail and report the cause
	return s.mapped.support != unsupported, nil
}
