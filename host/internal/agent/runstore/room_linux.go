package runstore

import (
	"os"
	"syscall"
)

// keepSize is FALLOC_FL_KEEP_SIZE: the file doesn't get longer.
const keepSize = 1

// allocate reserves disk space for a part of a file, so that writes to it can't fail for lack of space.
func allocate(f *os.File, offset, length int64) error {
	return syscall.Fallocate(int(f.Fd()), keepSize, offset, length)
}
