package launcher

import (
	"cmp"
	"errors"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/kernel"
	"github.com/mezzo-cluster/mezzo/internal/workdir"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// maxStrays limits an executor's leftover mounts. The executor can move a mount away by renaming a folder above it, and each update
// then mounts the volume again. Once a namespace has fs.mount-max mounts, the machine's own mounts fail, because they can't propagate there.
const maxStrays = 64

// mountInto mounts a volume in a running container, unless it's there already. mezzo-init may no longer have the rights for that.
func (l *Launcher) mountInto(c *container, a attachment) error {
	tree, err := unix.OpenTree(unix.AT_FDCWD, a.Source, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return err
	}
	defer unix.Close(tree) //nolint:errcheck // the mount stays
	attr := unix.MountAttr{Propagation: unix.MS_PRIVATE, Attr_set: unix.MOUNT_ATTR_NOSUID | unix.MOUNT_ATTR_NODEV}
	if a.ReadOnly {
		attr.Attr_set |= unix.MOUNT_ATTR_RDONLY
	}
	if h := c.recorded().Heritage; h.Mapped {
		mapping, err := l.userMapping(cmp.Or(h.FirstID, l.config.Privileges.FirstID))
		if err != nil {
			return err
		}
		attr.Attr_set, attr.Userns_fd = attr.Attr_set|unix.MOUNT_ATTR_IDMAP, uint64(mapping.Fd())
	}
	if err := unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &attr); err != nil {
		return err
	}
	return inContainer(c, a.Path, 0, func(target int) error {
		var there, volume unix.Stat_t
		if err := errors.Join(unix.Fstat(target, &there), unix.Fstat(tree, &volume)); err != nil || there.Dev == volume.Dev && there.Ino == volume.Ino {
			return err
		}
		if c.addedMounts.Load() >= int64(len(c.recorded().Persistent)+maxStrays) {
			return errors.New("the executor has moved too many volumes away from their paths: use a new executor")
		}
		if err := unix.MoveMount(tree, "", target, "", unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH); err != nil {
			return err
		}
		c.addedMounts.Add(1)
		return nil
	})
}

// unmountFrom unmounts a volume in a running container. It fails while the container has files open there. It stays out of
// other mounts: the container could have moved one into the path, to get rid of what hides the agent's folders in it.
func unmountFrom(c *container, a attachment) error {
	return inContainer(c, filepath.Dir(a.Path), unix.RESOLVE_NO_XDEV, func(parent int) error {
		if err := unix.Fchdir(parent); err != nil {
			return err
		}
		if err := unix.Unmount(filepath.Base(a.Path), unix.UMOUNT_NOFOLLOW); err == nil {
			c.addedMounts.Add(-1)
		} else if !errors.Is(err, unix.EINVAL) { // it isn't mounted
			return err
		}
		return nil
	})
}

// inContainer calls do in a container's mount namespace, with a folder of the sandbox. It follows no links in there.
// resolve has more flags for that path, as in openat2(2).
func inContainer(c *container, path string, resolve uint64, do func(folder int) error) error {
	m := newMerged()
	defer m.closeNamespaces()
	if _, err := m.openNamespaces(c, isolator.MountNamespace); err != nil {
		return err
	}
	h := c.recorded().Heritage
	var own, found unix.Stat_t
	if err := unix.Stat(h.Sandbox, &own); err != nil {
		return err
	}
	return kernel.OnOwnThread(func() error {
		if err := errors.Join(unix.Unshare(unix.CLONE_FS), unix.Setns(int(m.namespaces[0].Fd()), unix.CLONE_NEWNS)); err != nil {
			return err
		}
		sandbox, err := workdir.OpenAbsolute(cmp.Or(h.Inside, h.Sandbox))
		if err != nil {
			return err
		}
		defer unix.Close(sandbox) //nolint:errcheck // it only names the folder
		// In an image, a task can put a link above the sandbox. It could lead to the mounts that hide the agent's folders in a volume.
		if err := unix.Fstat(sandbox, &found); err != nil || found.Dev != own.Dev || found.Ino != own.Ino {
			return cmp.Or(err, errors.New("the container has replaced its sandbox"))
		}
		how := unix.OpenHow{Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_SYMLINKS | resolve}
		folder, err := unix.Openat2(sandbox, path, &how)
		if err != nil {
			return err
		}
		defer unix.Close(folder) //nolint:errcheck // as above
		return do(folder)
	})
}

// identify returns the ID of a folder, or zero if it can't be found.
func identify(path string) (id folderID) {
	var s unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_INO|unix.STATX_BTIME, &s) != nil {
		return id
	}
	if id.Inode = s.Ino; s.Mask&unix.STATX_BTIME != 0 {
		id.Born = s.Btime.Sec*1e9 + int64(s.Btime.Nsec)
	}
	return id
}
