//go:build linux

package oci

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/cyphar/filepath-securejoin/pathrs-lite"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// addFolders makes the folders that the image declares. As mounts of their own, they stay writable in a read-only root filesystem.
func (r *root) addFolders(at string) error {
	for _, path := range r.Folders {
		folder, err := openTarget(at, path, true)
		if err == nil && r.ReadOnly && path != "/" {
			var tree int
			if tree, err = copyTree(int(folder.Fd()), "", nil); err == nil {
				err = attach(tree, at, path, openTarget)
			}
		}
		if _ = folder.Close(); err != nil { // it only names the folder
			return fmt.Errorf("make the image's VOLUME %s: %w", path, err)
		}
	}
	return nil
}

// open copies the source of a bind mount. Links are only followed within the sandbox or the parent's, where missing folders are made for its user.
func (r *root) open(m isolator.Mount) (int, error) {
	below, inSandbox := strings.CutPrefix(m.Source, r.Sandbox+"/")
	if p := r.Parent; !inSandbox && p.Sandbox != "" && strings.HasPrefix(m.Source, p.Sandbox+"/") {
		return (&root{Sandbox: p.Sandbox, UID: p.UID, GID: p.GID}).open(m)
	}
	if !inSandbox {
		how := unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_SYMLINKS}
		source, err := unix.Openat2(unix.AT_FDCWD, m.Source, &how)
		if err != nil {
			return -1, err
		}
		defer unix.Close(source) //nolint:errcheck // it only names the source
		return copyTree(source, "", m.Options)
	}
	source, err := pathrs.OpenInRoot(r.Sandbox, below)
	if errors.Is(err, os.ErrNotExist) {
		source, err = r.makeInSandbox(below)
	}
	if err != nil {
		return -1, err
	}
	defer source.Close() //nolint:errcheck // it only names the source
	return copyTree(int(source.Fd()), "", m.Options)
}

// makeInSandbox makes the folders of a path that are missing in the sandbox, and gives them to its user.
func (r *root) makeInSandbox(path string) (*os.File, error) {
	top, err := os.OpenFile(r.Sandbox, unix.O_PATH|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	defer top.Close() //nolint:errcheck // it only names the folder
	for i := 1; i <= len(path); i++ {
		if i < len(path) && path[i] != '/' {
			continue
		}
		made, err := pathrs.OpenatInRoot(top, path[:i])
		if errors.Is(err, os.ErrNotExist) {
			if made, err = pathrs.MkdirAllHandle(top, path[:i], 0o755); err == nil {
				err = unix.Fchownat(int(made.Fd()), "", int(r.UID), int(r.GID), unix.AT_EMPTY_PATH)
			}
		}
		if err != nil {
			return nil, err
		}
		if i == len(path) {
			return made, nil
		}
		_ = made.Close() // it only names the folder
	}
	return nil, os.ErrInvalid
}
