package trash

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// removeSmall tries to remove a folder with few entries, and reports whether it did. Most containers leave such folders, and seizing and
// moving them would take as long as removing them. It gives up at the first obstacle.
func removeSmall(dir string) bool {
	left := 64
	var remove func(parent int, name string) bool
	remove = func(parent int, name string) bool {
		if left--; left < 0 {
			return false
		}
		err := unix.Unlinkat(parent, name, 0)
		if errors.Is(err, unix.EISDIR) {
			err = unix.Unlinkat(parent, name, unix.AT_REMOVEDIR)
		}
		if !errors.Is(err, unix.ENOTEMPTY) {
			return err == nil
		}
		how := unix.OpenHow{Flags: unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC}
		if parent != unix.AT_FDCWD {
			how.Resolve = unix.RESOLVE_NO_XDEV
		}
		folder, err := unix.Openat2(parent, name, &how)
		if err != nil {
			return false
		}
		defer unix.Close(folder) //nolint:errcheck // only read from
		list := make([]byte, 2048)
		size, _ := unix.ReadDirent(folder, list) // if entries are missing, the folder's removal fails
		_, _, names := unix.ParseDirent(list[:max(size, 0)], -1, nil)
		stays := func(name string) bool { return !remove(folder, name) }
		return !slices.ContainsFunc(names, stays) && unix.Unlinkat(parent, name, unix.AT_REMOVEDIR) == nil
	}
	return remove(unix.AT_FDCWD, dir)
}

// maxAbove is how many of the folders above the current one emptyInPlace remembers.
const maxAbove = 1 << 16

// emptyInPlace deletes a folder's contents without moving anything. That's slower, but needs no disk space. It may stop early if the tree is
// very deep or is being changed.
func emptyInPlace(root *os.Root, name string) error {
	at, err := enter(root, name)
	var above []inode
	for err == nil && at != nil {
		var next *os.Root
		next, above, err = step(at, above)
		_ = at.Close() // nothing is written through it
		at = next
	}
	return err
}

// step removes what it can from a folder. It returns the next folder to work on: a subfolder that isn't empty, or else the parent. It returns
// nil when it's done.
func step(at *os.Root, above []inode) (*os.Root, []inode, error) {
	name, err := removeUntilFolder(at)
	if err != nil || name == "" && len(above) == 0 {
		return nil, nil, err
	}
	if name == "" {
		last := len(above) - 1
		next, err := reopen(at, "..")
		if err != nil {
			return nil, nil, err
		}
		if found, err := inodeOf(next); err != nil || found != above[last] { // a task that runs as root has moved the folder
			return nil, nil, errors.Join(err, next.Close())
		}
		return next, above[:last], nil
	}
	here, err := inodeOf(at)
	if err != nil {
		return nil, nil, err
	}
	if len(above) == maxAbove {
		above = slices.Delete(above, 0, maxAbove/2)
	}
	next, err := enter(at, name)
	return next, append(above, here), err
}

// removeUntilFolder removes a folder's entries until it finds a folder that isn't empty, and returns its name. It returns "" if nothing is left.
func removeUntilFolder(folder *os.Root) (string, error) {
	list, err := folder.Open(".")
	if err != nil {
		return "", err
	}
	defer list.Close() //nolint:errcheck // only read from
	for {
		names, err := list.Readdirnames(1)
		if errors.Is(err, io.EOF) {
			return "", nil
		}
		if err != nil {
			return "", err
		}
		err = insist(func() error { return folder.Remove(names[0]) }, folder, names[0])
		if errors.Is(err, syscall.ENOTEMPTY) { // a mount point is busy instead
			return names[0], nil
		}
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return "", err
		}
	}
}

// enter seizes a folder and opens it.
func enter(parent *os.Root, name string) (*os.Root, error) {
	folder, err := open(parent, name)
	if err != nil {
		return nil, err
	}
	defer folder.Close()       //nolint:errcheck // nothing is written through it
	return reopen(folder, ".") // otherwise, its name would grow with each level
}

// reopen opens the folder itself or its parent, which an os.Root refuses.
func reopen(folder *os.Root, name string) (*os.Root, error) {
	f, err := folder.Open(".")
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // only read from
	return os.OpenRoot(fmt.Sprintf("/proc/self/fd/%d/%s", f.Fd(), name))
}

// inode identifies a folder.
type inode struct{ device, number uint64 }

func inodeOf(folder *os.Root) (inode, error) {
	info, err := folder.Stat(".")
	if err != nil {
		return inode{}, err
	}
	stat := info.Sys().(*syscall.Stat_t)
	return inode{stat.Dev, stat.Ino}, nil
}
