package workdir

import (
	"errors"

	"golang.org/x/sys/unix"
)

// Open opens a path below a folder with O_PATH. scope says what to do with links that lead out of the folder, as in openat2(2).
func Open(folder int, path string, scope uint64) (int, error) {
	how := unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: scope | unix.RESOLVE_NO_MAGICLINKS}
	// The kernel gives up if another container moves folders of the path at the same time.
	const tries = 1000
	for range tries {
		if fd, err := unix.Openat2(folder, path, &how); !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR) {
			return fd, err
		}
	}
	return -1, unix.EAGAIN
}

// StaysInside reports whether a path leads from the top of a volume to the mount that a file is on, without leaving the volume. If it doesn't,
// anyone who can write to the volume could put another volume over programs that the container runs, perhaps as root.
func StaysInside(volume int, path string, file int) bool {
	found, err := Open(volume, path, unix.RESOLVE_BENEATH)
	if err != nil {
		return false
	}
	defer unix.Close(found) //nolint:errcheck // it only names the file
	return SameMount(found, file)
}
