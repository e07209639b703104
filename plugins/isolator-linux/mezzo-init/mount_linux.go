package main

import (
	"errors"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/private"
)

// mount makes one mount.
func mount(m initproto.Mount, sandbox string) error {
	if below, inSandbox := strings.CutPrefix(m.Target, sandbox+"/"); inSandbox {
		return mountBelow(m, sandbox, below)
	}
	return mountAt(m, func() (string, error) { return m.Target, nil })
}

// mountBelow makes a mount at a path in the sandbox. Mount points are made if they're missing, without following symbolic links:
// tasks and archives can put links there that lead anywhere on the machine.
func mountBelow(m initproto.Mount, sandbox, below string) error {
	parent, name, err := openParent(sandbox, below)
	if err != nil {
		return err
	}
	defer unix.Close(parent) //nolint:errcheck // it only names a folder
	if err := makeMountPoint(parent, name, m); err != nil {
		return err
	}
	// Each step opens the target again: after the first, it's what was mounted.
	target := -1
	defer func() { _ = unix.Close(target) }()
	return mountAt(m, func() (string, error) {
		_ = unix.Close(target)
		target, err = unix.Openat(parent, name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if err != nil {
			return "", err
		}
		return descriptorPath(target), refuseLink(target)
	})
}

// mountAt makes a mount at the path that target returns. A bind mount gets its other flags in a second step, because the
// kernel ignores them in the first.
func mountAt(m initproto.Mount, target func() (string, error)) error {
	flags := uintptr(m.Flags)
	at, err := target()
	if err != nil {
		return err
	}
	if err := unix.Mount(m.Source, at, m.Type, flags, m.Data); err != nil {
		return err
	}
	const later = unix.MS_RDONLY | unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC | unix.MS_NOATIME
	if flags&unix.MS_BIND == 0 || flags&later == 0 {
		return nil
	}
	if at, err = target(); err != nil {
		return err
	}
	return private.Restrict(at, flags&later)
}

// descriptorPath returns a path that leads to what a descriptor of this process names.
func descriptorPath(fd int) string { return "/proc/self/fd/" + strconv.Itoa(fd) }

// openParent opens the folder that a path below root is in, and makes missing folders on the way. It returns the path's last
// element as well.
func openParent(root, path string) (fd int, name string, err error) {
	const flags = unix.O_PATH | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC
	if fd, err = unix.Open(root, flags, 0); err != nil {
		return -1, "", err
	}
	for {
		name, rest, more := strings.Cut(path, "/")
		if !more {
			return fd, name, nil
		}
		path = rest
		if err := unix.Mkdirat(fd, name, 0o755); err != nil && err != unix.EEXIST {
			_ = unix.Close(fd)
			return -1, "", errors.New("make the folder " + name + ": " + err.Error())
		}
		next, err := unix.Openat(fd, name, flags, 0)
		_ = unix.Close(fd)
		if err != nil {
			return -1, "", errors.New("open " + name + ", which must be a folder and not a symbolic link: " + err.Error())
		}
		fd = next
	}
}

// makeMountPoint makes what a mount needs to be mounted on, if nothing is there: a file for a file, else a folder.
func makeMountPoint(parent int, name string, m initproto.Mount) error {
	var source unix.Stat_t
	var err error
	if m.Flags&unix.MS_BIND != 0 {
		if err := unix.Stat(m.Source, &source); err != nil {
			return errors.New("look at the source: " + err.Error())
		}
	}
	if m.Flags&unix.MS_BIND != 0 && source.Mode&unix.S_IFMT != unix.S_IFDIR {
		err = unix.Mknodat(parent, name, unix.S_IFREG|0o644, 0)
	} else {
		err = unix.Mkdirat(parent, name, 0o755)
	}
	if err != nil && err != unix.EEXIST {
		return errors.New("make the mount point: " + err.Error())
	}
	return nil
}

func refuseLink(fd int) error {
	var s unix.Stat_t
	if err := unix.Fstat(fd, &s); err != nil {
		return err
	}
	if s.Mode&unix.S_IFMT == unix.S_IFLNK {
		return errors.New("the mount point is a symbolic link")
	}
	return nil
}
