//go:build linux

package oci

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	securejoin "github.com/cyphar/filepath-securejoin"
	"golang.org/x/sys/unix"
)

// A runtime reads the container's lists of users and groups as root, possibly before the container's devices are limited. Opening or
// reading files such as /dev/watchdog and /proc/kmsg has side effects. So the lists must be missing or regular files. They must also stay
// that way until the runtime reads them, so their paths can't lead through a volume, where another task could replace them with links.
var userLists = []string{"/etc/passwd", "/etc/group"}

// kernelFiles are the types of file systems whose files only seem to be regular.
var kernelFiles = []int64{unix.PROC_SUPER_MAGIC, unix.SYSFS_MAGIC, unix.DEBUGFS_MAGIC, unix.TRACEFS_MAGIC}

// listChecker checks each component of the paths in userLists. It's a [securejoin.VFS].
type listChecker struct {
	root    string
	mounts  map[uint64]bool // IDs of the mounts that the paths may lead through
	volumes bool            // whether the volumes have been mounted
}

// newListChecker returns a checker for a root filesystem that has no volumes yet.
func newListChecker(root string) *listChecker {
	top, _ := mountID(unix.AT_FDCWD, root) // an error only makes the check stricter
	c := &listChecker{root: root, mounts: map[uint64]bool{top: true}}
	for _, list := range userLists {
		_ = c.check(list) // this call only collects the mounts; checkAll reports the errors
	}
	return c
}

// checkAll returns an error if the runtime can't safely read the lists. Call it after mounting the volumes.
func (c *listChecker) checkAll() error {
	c.volumes = true
	for _, list := range userLists {
		if err := c.check(list); err != nil {
			return fmt.Errorf("with other runtimes, %s %w", list, err)
		}
	}
	return nil
}

func (c *listChecker) check(list string) error {
	path, err := securejoin.SecureJoinVFS(c.root, list, c)
	if errors.Is(err, unix.ELOOP) {
		return errors.New("can't lead through so many links")
	}
	if err != nil {
		return err
	}
	var fs unix.Statfs_t
	info, err := os.Lstat(path)
	if securejoin.IsNotExist(err) {
		return nil
	}
	//nolint:unconvert // the type depends on the architecture
	if err != nil || !info.Mode().IsRegular() || unix.Statfs(path, &fs) != nil || slices.Contains(kernelFiles, int64(fs.Type)) {
		return errors.New("must be a regular file")
	}
	return nil
}

// Lstat returns an error for /dev, /proc and /sys, which the runtime mounts later, and for folders in volumes.
func (c *listChecker) Lstat(path string) (os.FileInfo, error) {
	if inside := filepath.Clean(strings.TrimPrefix(path, c.root)); slices.Contains(systemFolders, inside) {
		return nil, fmt.Errorf("can't lead to %s", inside)
	}
	info, err := os.Lstat(path)
	if err != nil || !info.IsDir() {
		return info, err
	}
	id, err := mountID(unix.AT_FDCWD, path)
	if c.volumes && !c.mounts[id] {
		return nil, errors.New("can't be inside a volume; mount single files instead")
	}
	c.mounts[id] = true
	return info, err
}

// Readlink returns where a link leads.
func (*listChecker) Readlink(path string) (string, error) { return os.Readlink(path) }
