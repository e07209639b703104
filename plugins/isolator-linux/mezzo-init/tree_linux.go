package main

import (
	"errors"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

// tree is a descriptor of a mount that isn't at any path yet, and of what is mounted below it.
type tree int

// attributes are the flags of mount(2) that are attributes of a mount, not of its file system.
var attributes = [...]struct{ flag, attribute uint64 }{
	{unix.MS_RDONLY, unix.MOUNT_ATTR_RDONLY},
	{unix.MS_NOSUID, unix.MOUNT_ATTR_NOSUID},
	{unix.MS_NODEV, unix.MOUNT_ATTR_NODEV},
	{unix.MS_NOEXEC, unix.MOUNT_ATTR_NOEXEC},
	{unix.MS_NOATIME, unix.MOUNT_ATTR_NOATIME},
	{unix.MS_STRICTATIME, unix.MOUNT_ATTR_STRICTATIME},
}

// attributesOf returns the attributes among the flags of mount(2).
func attributesOf(flags uint64) uint64 {
	var all uint64
	for _, a := range attributes {
		if flags&a.flag != 0 {
			all |= a.attribute
		}
	}
	return all
}

const propagations = unix.MS_PRIVATE | unix.MS_SLAVE | unix.MS_SHARED

// copyTrees copies the sources of bind mounts, and returns them in the same order. Whatever is mounted or replaced afterwards, a
// copy leads to what was there now. Other mounts get -1.
func copyTrees(mounts []initproto.Mount) ([]tree, error) {
	trees := make([]tree, len(mounts))
	for i, m := range mounts {
		trees[i] = -1
		if m.Flags&unix.MS_BIND == 0 {
			continue
		}
		t, err := copyTree(m)
		if err != nil {
			closeTrees(trees[:i])
			return nil, errors.New("open " + m.Source + ", to mount it at " + m.Target + ": " + err.Error())
		}
		trees[i] = t
	}
	return trees, nil
}

// copyTree copies the source of a bind mount, with the mount's flags. With MS_REC, what is mounted below the source is copied, too,
// and gets the same flags. The copy is private if the mount has no other propagation.
func copyTree(m initproto.Mount) (tree, error) { return copyFrom(unix.AT_FDCWD, m.Source, m) }

// copyFrom is copyTree for a source below a folder. Without a path, it's the folder itself.
func copyFrom(folder int, path string, m initproto.Mount) (tree, error) {
	flags := uint(unix.OPEN_TREE_CLONE | unix.OPEN_TREE_CLOEXEC | unix.AT_EMPTY_PATH)
	if m.Flags&unix.MS_REC != 0 {
		flags |= unix.AT_RECURSIVE
	}
	fd, err := unix.OpenTree(folder, path, flags)
	if err != nil {
		return -1, explain(err)
	}
	attr := unix.MountAttr{Propagation: m.Flags & propagations}
	if attr.Propagation == 0 {
		attr.Propagation = unix.MS_PRIVATE
	}
	attr.Attr_set = attributesOf(m.Flags)
	if attr.Attr_set&unix.MOUNT_ATTR__ATIME != 0 {
		attr.Attr_clr = unix.MOUNT_ATTR__ATIME
	}
	if err := unix.MountSetattr(fd, "", unix.AT_EMPTY_PATH|unix.AT_RECURSIVE, &attr); err != nil {
		_ = unix.Close(fd)
		return -1, explain(err)
	}
	return tree(fd), nil
}

// newTree makes a file system. Each option is name=value.
func newTree(kind string, attributes int, options ...string) (tree, error) {
	fs, err := unix.Fsopen(kind, unix.FSOPEN_CLOEXEC)
	if err != nil {
		return -1, explain(err)
	}
	defer unix.Close(fs) //nolint:errcheck // the mount stays
	for _, o := range options {
		name, value, _ := strings.Cut(o, "=")
		if err := unix.FsconfigSetString(fs, name, value); err != nil {
			return -1, errors.New("option " + o + ": " + err.Error())
		}
	}
	if err := unix.FsconfigCreate(fs); err != nil {
		return -1, err
	}
	fd, err := unix.Fsmount(fs, unix.FSMOUNT_CLOEXEC, attributes)
	return tree(fd), err
}

// attach mounts a tree on what a descriptor names.
func (t tree) attach(target int) error {
	return unix.MoveMount(int(t), "", target, "", unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH)
}

// isFolder reports whether the tree is mounted on a folder, and not on a file.
func (t tree) isFolder() (bool, error) {
	var s unix.Stat_t
	err := unix.Fstat(int(t), &s)
	return s.Mode&unix.S_IFMT == unix.S_IFDIR, err
}

func (t tree) close() { _ = unix.Close(int(t)) }

func closeTrees(trees []tree) {
	for _, t := range trees {
		if t >= 0 {
			t.close()
		}
	}
}

// explain adds what to do about an error of a kernel without the needed system calls.
func explain(err error) error {
	if errors.Is(err, unix.ENOSYS) {
		return errors.New("volumes and root filesystems need Linux 5.12 or newer")
	}
	return err
}
