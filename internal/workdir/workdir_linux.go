// Package workdir checks a container's working directory and mount points. Root looks them up for the command, and so can pass through
// folders that the command's user can't enter. That's harmless in the container's own root filesystem, but a volume may contain other users'
// files and links. The package imports no other part of Mezzo.
package workdir

import (
	"errors"

	"golang.org/x/sys/unix"
)

// ErrClosed means that the user couldn't have reached a folder.
var ErrClosed = errors.New("it's in a folder of a volume that the task's user can't enter")

// Check returns an error unless this thread may enter a folder and all those above it, up to the mount that root is on. Both arguments
// are descriptors.
func Check(root, folder int) error {
	const deepest = 2048 // as in the longest path
	for range deepest {
		if SameMount(root, folder) {
			return nil
		}
		above, err := unix.Openat(folder, "..", unix.O_PATH|unix.O_CLOEXEC, 0)
		if errors.Is(err, unix.EACCES) {
			return ErrClosed
		}
		if err != nil {
			return err
		}
		defer unix.Close(above) //nolint:errcheck,gocritic // it only names the folder, and paths are short
		folder = above
	}
	return unix.ENAMETOOLONG
}

// SameMount reports whether two descriptors name files of the same mount.
func SameMount(a, b int) bool {
	var first, second unix.Statx_t
	err := errors.Join(unix.Statx(a, "", unix.AT_EMPTY_PATH, unix.STATX_MNT_ID, &first), unix.Statx(b, "", unix.AT_EMPTY_PATH, unix.STATX_MNT_ID, &second))
	return err == nil && first.Mnt_id == second.Mnt_id
}

// CheckEntered is like Check, but succeeds if this thread can't enter the folder itself: a command can't reach anything from there.
func CheckEntered(root, folder int) error {
	self, err := unix.Openat(folder, ".", unix.O_PATH|unix.O_CLOEXEC, 0)
	if errors.Is(err, unix.EACCES) {
		return nil
	}
	if err != nil {
		return err
	}
	defer unix.Close(self) //nolint:errcheck // it only names the folder
	return Check(root, folder)
}
