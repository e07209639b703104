//go:build linux || darwin

package inventory

import (
	"errors"
	"math"
	"regexp"

	"golang.org/x/sys/unix"
)

// freeSpace returns how many bytes and inodes a folder's file system has left for users other than root. ok is false if
// this is unknown. If the file system has no limit on inodes, inodes is math.MaxUint64.
func freeSpace(dir string) (bytes, inodes uint64, ok bool) {
	var info unix.Statfs_t
	if unix.Statfs(dir, &info) != nil {
		return 0, 0, false
	}
	inodes = info.Ffree
	if info.Files == 0 {
		inodes = math.MaxUint64
	}
	return info.Bavail * uint64(info.Bsize), inodes, true
}

// checkWritable returns an error if a folder exists but can't be written to, for example because Linux has made its failing disk read-only.
func checkWritable(dir string) error {
	if err := unix.Access(dir, unix.W_OK); !errors.Is(err, unix.ENOENT) {
		return err
	}
	return nil
}

// totalDisk returns the size of a folder's file system in MB, or 0 if it is unknown.
func totalDisk(dir string) uint64 {
	var info unix.Statfs_t
	if unix.Statfs(dir, &info) != nil {
		return 0
	}
	return megabytes(info.Blocks * uint64(info.Bsize))
}

// usedShare returns how full a folder's file system is, as df(1) computes it, or 0 if that is unknown. Space or inodes count,
// whichever is scarcer.
func usedShare(dir string) float64 {
	var info unix.Statfs_t
	if unix.Statfs(dir, &info) != nil {
		return 0
	}
	used := float64(info.Blocks) - float64(info.Bfree)
	return max(used/max(used+float64(info.Bavail), 1), (float64(info.Files)-float64(info.Ffree))/max(float64(info.Files), 1))
}

// OSVersion returns the release of the kernel, such as 6.1.0, without what distributions append.
func OSVersion() string {
	var name unix.Utsname
	_ = unix.Uname(&name) // it fails only for an invalid pointer
	return regexp.MustCompile(`^[0-9.]*`).FindString(unix.ByteSliceToString(name.Release[:]))
}
