//go:build linux

// Package mount helps volume plugins: it fills in options, and looks at mounts whose file systems may hang or be dead.
package mount

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/turn"
	"github.com/mezzo-cluster/mezzo/sdk"
)

// Prober looks at mounts. The zero value is ready, and it's safe for concurrent use.
type Prober struct{ paths turn.Lines }

// maxHanging is how many calls can wait for the file system at one path. Each keeps a thread, and a tenant's own server can make them
// wait forever.
const maxHanging = 4

// At reports whether something is mounted at a path. If the file system hangs, At may return an error when ctx ends.
//
// It doesn't read the list of all mounts. A tenant can make that list long, and every launch calls At for each of its volumes.
func (p *Prober) At(ctx context.Context, path string) (bool, error) {
	var s unix.Statx_t
	err, answers := p.ask(ctx, path, func() error {
		return unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW|unix.AT_NO_AUTOMOUNT|unix.AT_STATX_DONT_SYNC, 0, &s)
	})
	if !answers {
		return false, hangs(path)
	}
	return err == nil && s.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0, nil
}

// Works reports whether a path's file system answers. If the program behind it has died, there may still be a mount that nobody can
// use. If the file system hangs, Works returns an error when ctx ends.
func (p *Prober) Works(ctx context.Context, path string) (bool, error) {
	err, answers := p.ask(ctx, path, func() error { return probe(path) })
	if !answers {
		return false, hangs(path)
	}
	return err == nil, nil
}

// Open reports whether all users may enter the folders above a path.
func Open(path string) bool {
	for folder := filepath.Dir(path); folder != "/"; folder = filepath.Dir(folder) {
		if info, err := os.Stat(folder); err != nil || info.Mode()&0o001 == 0 {
			return false
		}
	}
	return true
}

// DetachDead removes a mount whose driver has died, if there is one at a path. Otherwise the driver couldn't mount anything there again.
// If the file system hangs, DetachDead returns an error when ctx ends.
func (p *Prober) DetachDead(ctx context.Context, path string) error {
	err, answers := p.ask(ctx, path, func() error { return probe(path) })
	if !answers {
		return hangs(path)
	}
	if !errors.Is(err, unix.ENOTCONN) {
		return nil
	}
	if err := unix.Unmount(path, unix.MNT_DETACH); err != nil {
		return fmt.Errorf("remove the dead mount at %s: %w", path, err)
	}
	return nil
}

func hangs(path string) error {
	return sdk.Errorf(sdk.Unavailable, "the volume is mounted at %s, but doesn't answer; is its driver working?", path)
}

// ask calls a file system, and reports whether it answers before ctx ends.
func (p *Prober) ask(ctx context.Context, path string, call func() error) (err error, answers bool) { //nolint:revive,staticcheck // the error is the file system's answer
	err = p.paths.Await(ctx, path, maxHanging, call)
	return err, err == nil || !errors.Is(err, context.Cause(ctx))
}

// probe asks a file system for its size. Unlike the result of stat, the kernel doesn't cache that.
func probe(path string) error {
	var fs unix.Statfs_t
	return unix.Statfs(path, &fs)
}
