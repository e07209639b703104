//go:build !linux

package plainfile

import (
	"os"
	"runtime"
	"syscall"
)

// Open is like os.OpenFile with the mode 0644, but doesn't wait for the writer of a pipe.
func Open(path string, flags int) (*os.File, error) {
	return os.OpenFile(path, flags|withoutWaiting(), 0o644)
}

// Follow is like Open, for reading.
func Follow(path string) (*os.File, error) { return Open(path, os.O_RDONLY) }

// Stat is os.Stat.
func Stat(path string) (os.FileInfo, error) { return os.Stat(path) }

// Lstat is os.Lstat.
func Lstat(path string) (os.FileInfo, error) { return os.Lstat(path) }

// OpenIn is like root.Open, but doesn't wait for the writer of a pipe.
func OpenIn(root *os.Root, name string) (*os.File, error) {
	return root.OpenFile(name, os.O_RDONLY|withoutWaiting(), 0)
}

func withoutWaiting() int {
	if runtime.GOOS == "windows" { // its pipes aren't in folders
		return 0
	}
	return syscall.O_NONBLOCK | syscall.O_NOCTTY
}
