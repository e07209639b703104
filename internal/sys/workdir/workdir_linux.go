// Package workdir checks a container's working directory and mount points. Root looks them up for the command, and so can pass through
// folders that the command's user can't enter. That's harmless in the container's own root filesystem, but a volume may contain other users'
// files and links. The package imports only lookup of ours.
package workdir

import (
	"errors"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/lookup"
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

// CheckEntered is like Check, but the folder itself may be closed to this thread. The folders along its path must still be open: the owner
// could open the folder later, and the command could then reach them through "..".
func CheckEntered(root, folder int, path string) error {
	self, err := unix.Openat(folder, ".", unix.O_PATH|unix.O_CLOEXEC, 0)
	if errors.Is(err, unix.EACCES) {
		return checkReachable(root, folder, path)
	}
	if err != nil {
		return err
	}
	defer unix.Close(self) //nolint:errcheck // it only names the folder
	return Check(root, folder)
}

// checkReachable returns an error unless a folder is on root's mount, or this thread can find it at path.
func checkReachable(root, folder int, path string) error {
	if SameMount(root, folder) {
		return nil
	}
	found, err := lookup.Open(root, path, unix.RESOLVE_IN_ROOT)
	if err != nil {
		return ErrClosed
	}
	defer unix.Close(found) //nolint:errcheck // it only names the folder
	if !SameFile(found, folder) {
		return ErrClosed
	}
	return nil
}

// SameFile reports whether two descriptors name the same file on the same mount.
func SameFile(a, b int) bool {
	var first, second unix.Stat_t
	err := errors.Join(unix.Fstatat(a, "", &first, unix.AT_EMPTY_PATH), unix.Fstatat(b, "", &second, unix.AT_EMPTY_PATH))
	return err == nil && first.Dev == second.Dev && first.Ino == second.Ino && SameMount(a, b)
}

// StaysInside reports whether a path leads from the top of a volume to the mount that a file is on, without leaving the volume. If it
// doesn't, anyone who can write to the volume could put another volume over programs that the container runs, perhaps as root.
func StaysInside(volume int, path string, file int) bool {
	found, err := lookup.Open(volume, path, unix.RESOLVE_BENEATH)
	if err != nil {
		return false
	}
	defer unix.Close(found) //nolint:errcheck // it only names the file
	return SameMount(found, file)
}
