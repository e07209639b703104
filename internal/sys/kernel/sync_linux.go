package kernel

import (
	"os"

	"golang.org/x/sys/unix"
)

// SyncFileSystem returns when everything that was written to a folder's file system has reached the disk.
func SyncFileSystem(folder string) error {
	f, err := os.Open(folder)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // nothing is written through it
	return unix.Syncfs(int(f.Fd()))
}
