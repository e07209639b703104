//go:build linux

package linux

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/initclient"
	"github.com/mezzo-cluster/mezzo/internal/workdir"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// maxStrays limits an executor's leftover mounts. The executor can move a mount away by renaming a folder above it, and each update
// then mounts the volume again. Once a namespace has fs.mount-max mounts, the machine's own mounts fail, because they can't propagate there.
const maxStrays = 64

// mounted is what this process has changed in a running container.
type mounted struct {
	mu    sync.Mutex
	paths map[string]bool // where the container should have a mount
	added int             // mounts, minus those that were unmounted
}

// ChangeMount mounts a volume in a running container, or unmounts it; see isolator.Mounter. mezzo-init may no longer have the rights for that.
func (i *Isolator) ChangeMount(_ context.Context, r isolator.ChangeMountRequest) error {
	c, err := i.Find(r.Container.ID)
	if err != nil {
		return err
	}
	s := i.system
	s.mu.Lock()
	m := cmp.Or(s.mounted[c.ID], &mounted{paths: map[string]bool{}})
	s.mounted[c.ID] = m
	s.mu.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	if r.Remove {
		return initclient.Final(m.unmount(c, r.Destination))
	}
	tree, err := s.copyTree(r)
	if err != nil {
		return initclient.Final(err)
	}
	defer unix.Close(tree) //nolint:errcheck // the mount stays
	return initclient.Final(m.mount(c, tree, r.Destination))
}

// copyTree returns a mount of a volume that isn't attached yet.
func (s *system) copyTree(r isolator.ChangeMountRequest) (int, error) {
	attr := unix.MountAttr{Propagation: unix.MS_PRIVATE, Attr_set: unix.MOUNT_ATTR_NOSUID | unix.MOUNT_ATTR_NODEV}
	if r.ReadOnly {
		attr.Attr_set |= unix.MOUNT_ATTR_RDONLY
	}
	if r.FirstID != 0 {
		mapping, err := s.mapping(r.FirstID)
		if err != nil {
			return -1, err
		}
		attr.Attr_set, attr.Userns_fd = attr.Attr_set|unix.MOUNT_ATTR_IDMAP, uint64(mapping.Fd())
	}
	tree, err := unix.OpenTree(unix.AT_FDCWD, r.Source, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return -1, err
	}
	if err := unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &attr); err != nil {
		return -1, errors.Join(err, unix.Close(tree))
	}
	return tree, nil
}

// mount attaches a tree, unless its folder is there already.
func (m *mounted) mount(c *initclient.Container, tree int, path string) error {
	return inSandbox(c, path, 0, func(target int) error {
		var there, volume unix.Stat_t
		if err := errors.Join(unix.Fstat(target, &there), unix.Fstat(tree, &volume)); err != nil || there.Dev == volume.Dev && there.Ino == volume.Ino {
			return err
		}
		if m.paths[path] = true; m.added >= len(m.paths)+maxStrays {
			return errors.New("the executor has moved too many volumes away from their paths: use a new executor")
		}
		if err := unix.MoveMount(tree, "", target, "", unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH); err != nil {
			return err
		}
		m.added++
		return nil
	})
}

// unmount fails while the container has files open in the volume. It stays out of other mounts: the container could have moved one into the
// path, to get rid of what hides the agent's folders in it.
func (m *mounted) unmount(c *initclient.Container, path string) error {
	return inSandbox(c, filepath.Dir(path), unix.RESOLVE_NO_XDEV, func(parent int) error {
		if err := unix.Fchdir(parent); err != nil {
			return err
		}
		if err := unix.Unmount(filepath.Base(path), unix.UMOUNT_NOFOLLOW); err == nil {
			m.added--
		} else if !errors.Is(err, unix.EINVAL) { // it isn't mounted
			return err
		}
		delete(m.paths, path)
		return nil
	})
}

// inSandbox calls do in a container's mount namespace, with a folder of the sandbox. It follows no links in there.
// resolve has more flags for that path, as in openat2(2).
func inSandbox(c *initclient.Container, path string, resolve uint64, do func(folder int) error) error {
	h := c.Heritage
	var own, found unix.Stat_t
	if err := unix.Stat(h.Sandbox, &own); err != nil {
		return err
	}
	return inMounts(c, func() error {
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
