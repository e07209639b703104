//go:build linux

// Package remount changes the mounts in the sandbox of a running container, for runtimes that implement isolator.Mounter.
package remount

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/internal/sys/lookup"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// maxStrays limits an executor's leftover mounts. An executor can move a mount away by renaming a folder above it, and
// each update then mounts the volume again. Without a limit, the executor's namespace could reach fs.mount-max. New
// mounts on the machine would then fail too, because they couldn't propagate into that namespace.
const maxStrays = 64

// Sandbox says where a running container has its sandbox.
type Sandbox struct {
	Mounts  *os.File // the container's mount namespace
	Mapping *os.File // the user namespace for ID-mapped mounts, or nil
	Path    string   // the sandbox's path on the machine
	Inside  string   // the sandbox's path in the container; empty if it's the same as Path
}

// Changes tracks the changes to one container's mounts. The zero value is ready to use. It's safe for concurrent use.
type Changes struct {
	mu    sync.Mutex
	paths map[string]bool // where the container should have a mount
	added int             // the number of mounts made, minus the number unmounted
}

// Make mounts or unmounts a folder, as r asks. It's idempotent.
func (c *Changes) Make(s Sandbox, r isolator.ChangeMountRequest) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.paths == nil {
		c.paths = map[string]bool{}
	}
	if r.Remove {
		return c.unmount(s, r.Destination)
	}
	attr := unix.MountAttr{Propagation: unix.MS_PRIVATE, Attr_set: unix.MOUNT_ATTR_NOSUID | unix.MOUNT_ATTR_NODEV}
	if r.ReadOnly {
		attr.Attr_set |= unix.MOUNT_ATTR_RDONLY
	}
	if s.Mapping != nil {
		attr.Attr_set, attr.Userns_fd = attr.Attr_set|unix.MOUNT_ATTR_IDMAP, uint64(s.Mapping.Fd())
	}
	tree, err := unix.OpenTree(unix.AT_FDCWD, r.Source, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return err
	}
	defer unix.Close(tree) //nolint:errcheck // closing the descriptor doesn't affect an attached mount
	if err := unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &attr); err != nil {
		return err
	}
	return c.mount(s, tree, r.Destination)
}

// mount attaches a mount tree at path, unless the same folder is already mounted there.
func (c *Changes) mount(s Sandbox, tree int, path string) error {
	return s.enter(path, 0, func(target int) error {
		var there, volume unix.Stat_t
		if err := errors.Join(unix.Fstat(target, &there), unix.Fstat(tree, &volume)); err != nil || there.Dev == volume.Dev && there.Ino == volume.Ino {
			return err
		}
		if c.paths[path] = true; c.added >= len(c.paths)+maxStrays {
			return errors.New("the executor has moved too many volumes away from their paths: use a new executor")
		}
		if err := unix.MoveMount(tree, "", target, "", unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH); err != nil {
			return err
		}
		c.added++
		return nil
	})
}

// unmount unmounts a volume. It fails while the container has files open there. The path may not cross a mount point,
// because the container could otherwise trick unmount into removing a mount that hides the agent's folders.
func (c *Changes) unmount(s Sandbox, path string) error {
	return s.enter(filepath.Dir(path), unix.RESOLVE_NO_XDEV, func(parent int) error {
		if err := unix.Fchdir(parent); err != nil {
			return err
		}
		if err := unix.Unmount(filepath.Base(path), unix.UMOUNT_NOFOLLOW); err == nil {
			c.added--
		} else if !errors.Is(err, unix.EINVAL) { // EINVAL means that nothing is mounted there
			return err
		}
		delete(c.paths, path)
		return nil
	})
}

// enter opens a folder in the sandbox, without following symlinks there, and passes its file descriptor to the callback.
// The callback runs in the container's mount namespace. The resolve argument holds extra RESOLVE flags for openat2(2).
func (s Sandbox) enter(path string, resolve uint64, do func(folder int) error) error {
	var own, found unix.Stat_t
	if err := unix.Stat(s.Path, &own); err != nil {
		return err
	}
	return kernel.OnOwnThread(func() error {
		if err := errors.Join(unix.Unshare(unix.CLONE_FS), unix.Setns(int(s.Mounts.Fd()), unix.CLONE_NEWNS)); err != nil {
			return err
		}
		sandbox, err := lookup.OpenAbsolute(cmp.Or(s.Inside, s.Path))
		if err != nil {
			return err
		}
		defer unix.Close(sandbox) //nolint:errcheck // a directory handle has nothing to flush
		// Check that this is the real sandbox. A task with an image can replace one of the sandbox's parent folders
		// with a symlink, and so redirect this operation to the mounts that hide the agent's folders.
		if err := unix.Fstat(sandbox, &found); err != nil || found.Dev != own.Dev || found.Ino != own.Ino {
			return cmp.Or(err, errors.New("the container has replaced its sandbox"))
		}
		how := unix.OpenHow{Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_SYMLINKS | resolve}
		folder, err := unix.Openat2(sandbox, path, &how)
		if err != nil {
			return err
		}
		defer unix.Close(folder) //nolint:errcheck // a directory handle has nothing to flush
		return do(folder)
	})
}
