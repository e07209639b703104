//go:build !unix

package agentapi

import (
	"io/fs"
	"syscall"
)

// describe finds no owners on this system.
func (*owners) describe(info fs.FileInfo) file {
	kind := uint32(syscall.S_IFREG)
	if info.IsDir() {
		kind = syscall.S_IFDIR
	}
	return file{mode: kind | uint32(info.Mode().Perm()), nlink: 1}
}
