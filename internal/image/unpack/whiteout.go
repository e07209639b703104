//go:build linux

package unpack

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// In an archive, a file with this prefix deletes the file of lower layers that has the rest of the name.
const (
	whiteoutPrefix = ".wh."
	opaqueName     = ".wh..opq" // without whiteoutPrefix: deletes all that lower layers have in its folder
	opaqueMark     = "trusted.overlay.opaque"
)

// whiteout deletes a file of lower layers. It doesn't affect what this layer contains.
func (u *unpacker) whiteout(folder, hidden string) error {
	if err := u.makeFolder(folder); err != nil {
		return err
	}
	if hidden == opaqueName {
		return hideBelow(folder)
	}
	if hidden == "" || hidden == "." || hidden == ".." || strings.HasPrefix(hidden, whiteoutPrefix) {
		return nil // aufs's own files
	}
	name := path.Join(folder, hidden)
	info, err := os.Lstat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return unix.Mknod(name, unix.S_IFCHR, 0)
	case err == nil && info.IsDir():
		return hideBelow(name)
	default:
		return err
	}
}

// hideBelow hides what lower layers have in a folder.
func hideBelow(folder string) error { return unix.Lsetxattr(folder, opaqueMark, []byte("y"), 0) }

// isWhiteout reports whether a file is one of overlayfs's whiteouts.
func isWhiteout(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && info.Mode()&fs.ModeCharDevice != 0 && stat.Rdev == 0
}

// isOpaque reports whether a folder hides what lower layers have in theirs.
func isOpaque(folder string) bool {
	var value [1]byte
	n, err := unix.Lgetxattr(folder, opaqueMark, value[:])
	return err == nil && n == 1 && value[0] == 'y'
}
