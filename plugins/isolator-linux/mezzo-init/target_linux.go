package main

import (
	"errors"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/lookup"
	"github.com/mezzo-cluster/mezzo/internal/sys/workdir"
)

// root is a descriptor of a folder whose contents can't be trusted. Links in it lead nowhere but into it, as if it were the root of
// the file system.
type root int

func openRoot(path string) (root, error) {
	fd, err := unix.Open(path, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, errors.New("open " + path + ": " + err.Error())
	}
	return root(fd), nil
}

func (r root) close() { _ = unix.Close(int(r)) }

// open opens a path below the root, without any access to its contents.
func (r root) open(path string) (int, error) {
	return lookup.Open(int(r), path, unix.RESOLVE_IN_ROOT)
}

// target opens the path of a mount point. It makes a folder, or a file, if nothing is there, and the folders above it.
func (r root) target(path string, folder bool) (int, error) {
	fd, err := r.open(path)
	if !errors.Is(err, unix.ENOENT) || strings.Trim(path, "/") == "" {
		return fd, err
	}
	parent, name, err := r.parent(path)
	if err != nil {
		return -1, err
	}
	err = makeMissing(parent, name, folder, workdir.SameMount(int(r), parent))
	_ = unix.Close(parent)
	if errors.Is(err, unix.EEXIST) { // perhaps another container has just made it
		if fd, err := r.open(path); err == nil {
			return fd, nil
		}
	}
	if err != nil {
		return -1, errors.New("make " + path + ": " + err.Error())
	}
	return r.open(path)
}

// parent opens the folder that an absolute path is in, and makes missing folders. It returns the path's last element as well.
func (r root) parent(path string) (fd int, name string, err error) {
	path = strings.TrimRight(path, "/")
	i := strings.LastIndexByte(path, '/')
	fd, err = r.target(path[:i+1], true)
	return fd, path[i+1:], err
}

// makeMissing makes a folder or a file in place of nothing or, if replace is set, of a link that leads nowhere. In a volume, such a link may
// belong to somebody else, and lead somewhere for them.
func makeMissing(parent int, name string, folder, replace bool) error {
	make := func() error {
		if folder {
			return unix.Mkdirat(parent, name, 0o755)
		}
		return unix.Mknodat(parent, name, unix.S_IFREG|0o644, 0)
	}
	err := make()
	if errors.Is(err, unix.EEXIST) && replace && unix.Unlinkat(parent, name, 0) == nil {
		err = make()
	}
	return err
}

// systemFolder opens a folder directly below the root, and makes it if it's missing. It mustn't be a link.
func (r root) systemFolder(name string) (int, error) {
	if err := unix.Mkdirat(int(r), name, 0o755); err != nil && err != unix.EEXIST && err != unix.EROFS {
		return -1, err
	}
	return unix.Openat(int(r), name, unix.O_PATH|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
}
