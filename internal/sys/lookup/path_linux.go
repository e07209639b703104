// Package lookup opens paths in which tasks can put links, and limits the time that those links take. It imports nothing else of ours.
package lookup

import (
	"errors"
	"time"

	"golang.org/x/sys/unix"
)

// Open opens a path below a folder with O_PATH. scope says what to do with links that lead out of the folder: RESOLVE_BENEATH or RESOLVE_IN_ROOT,
// as in openat2(2). The error is ELOOP if links lead through more than about 250 folders, or if one is a magic link in /proc.
//
// The kernel follows no link here. With 40 long ones and a large ACL, a task can keep it busy for over half a second, and nothing interrupts that.
func Open(folder int, path string, scope uint64) (int, error) {
	fd, err := openPlain(folder, path, scope)
	if !errors.Is(err, unix.ELOOP) {
		return fd, err
	}
	if path, err = withoutLinks(folder, path, scope); err != nil {
		return -1, err
	}
	return openPlain(folder, path, scope)
}

// OpenAbsolute is like Open, for an absolute path of the machine.
func OpenAbsolute(path string) (int, error) {
	root, err := unix.Open("/", unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	defer unix.Close(root) //nolint:errcheck // it only names the folder
	return Open(root, path, unix.RESOLVE_IN_ROOT)
}

// openPlain opens a path that has no links.
func openPlain(folder int, path string, scope uint64) (int, error) {
	how := unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: scope | unix.RESOLVE_NO_SYMLINKS}
	return retry(func() (int, error) { return unix.Openat2(folder, path, &how) })
}

// retry repeats open while it fails with EAGAIN. That happens if a path has ".." and anybody renames a file during the lookup. A task's
// folders can make each try take milliseconds, so retry limits the time as well as the tries.
func retry(open func() (int, error)) (int, error) {
	const tries, fewTries, patience = 1000, 8, 50 * time.Millisecond
	began := time.Now()
	for try := 0; try < fewTries || try < tries && time.Since(began) < patience; try++ {
		if fd, err := open(); !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR) {
			return fd, err
		}
	}
	return -1, unix.EAGAIN
}
