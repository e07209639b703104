package image

import (
	"context"
	"errors"
	"runtime"
	"syscall"
)

// IsDiskFull reports whether an error means that a disk has no space or no inodes left.
func IsDiskFull(err error) bool {
	const windowsDiskFull = syscall.Errno(112) // ERROR_DISK_FULL
	if runtime.GOOS == "windows" && errors.Is(err, windowsDiskFull) {
		return true
	}
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// diskFullError wraps a disk-full error that mezzo-fetch reported.
type diskFullError struct{ error }

// Unwrap returns ENOSPC, so that IsDiskFull recognizes the error.
func (diskFullError) Unwrap() error { return syscall.ENOSPC }

// withRoom calls the write function. If the disk is full, withRoom removes unused images and retries. The space needed is unknown
// until an image is unpacked, so each round removes twice as many images as the last. That spares most images, and takes few rounds.
//
// A failed write must remove what it has written, so that an oversized image doesn't leave the disk full.
func (s *Store) withRoom(ctx context.Context, write func() error) error {
	for count := 1; ; count *= 2 {
		before := s.evicted.Load()
		err := write()
		if !IsDiskFull(err) {
			return err
		}
		if ctx.Err() != nil || count > maxImages {
			return err
		}
		if err := s.evict(count); err != nil {
			s.config.Log.Warn("could not remove unused images", "error", err)
		}
		if s.evicted.Load() == before { // nothing was evicted, not even by Watch or by other pulls
			return err
		}
	}
}

// evict removes up to count unused images, least recently used first, and all layers that nobody needs.
func (s *Store) evict(count int) error {
	s.evicting.Lock()
	defer s.evicting.Unlock()
	err := s.removeUnused(s.unused(s.config.Keep), func(name string) bool {
		s.config.Log.Info("image removed to make room for another", "image", name)
		s.evicted.Add(1)
		count--
		return count > 0
	})
	return errors.Join(err, s.removeLayers())
}
