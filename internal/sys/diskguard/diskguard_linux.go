package diskguard

import (
	"os"
	"syscall"
)

// measure returns the total and the free space on a folder's disk. Both are zero if they're unknown.
func measure(folder *os.File) (all, free amount) {
	var fs syscall.Statfs_t
	_ = syscall.Fstatfs(int(folder.Fd()), &fs) //nolint:gosec // a descriptor fits in an int
	block := uint64(fs.Bsize)                  //nolint:gosec // never negative
	return amount{fs.Blocks * block, fs.Files}, amount{fs.Bavail * block, fs.Ffree}
}
