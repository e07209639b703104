//go:build linux

package resolver

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
)

// keepMounts restores resolv.conf and nsswitch.conf in containers without an image. Those files are mounted over the
// machine's, and the kernel drops the mount when a program like NetworkManager renames a new file into place. Only a
// change to the machine's file triggers a remount, so tasks can't pile up mounts.
func (f *forwarder) keepMounts() {
	for range time.Tick(time.Second) {
		for n, path := range []string{resolvConf, nsswitchConf} {
			var file unix.Stat_t
			if unix.Stat(path, &file) != nil {
				continue
			}
			f.mu.Lock()
			for _, c := range f.served {
				if c.MachineFiles && c.seen[n] != file.Ctim {
					c.seen[n] = file.Ctim
					go c.remount(path) //nolint:errcheck // failures are expected, for example if the container has ended
				}
			}
			f.mu.Unlock()
		}
	}
}

// remount mounts one of the container's files again, unless it's still mounted. It fails if the container has ended or
// has no such file. The call can block forever on one of the container's file systems.
func (c *container) remount(path string) error {
	mounts, err := os.Open(fmt.Sprintf("/proc/%d/ns/mnt", c.Pid))
	if err != nil {
		return err
	}
	defer mounts.Close() //nolint:errcheck // only read
	theirs, err := mounts.Stat()
	if err != nil || c.process.Ended() || isFile("/proc/self/ns/mnt", theirs) || isFile("/proc/1/ns/mnt", theirs) {
		return err // never mount over the file in the machine's own mount namespace
	}
	table, err := os.ReadFile(fmt.Sprintf("/proc/%d/mountinfo", c.Pid))
	if err != nil {
		return err
	}
	source := filepath.Join(c.folder, filepath.Base(path))
	own, err := os.Stat(source)
	if err != nil {
		return err
	}
	tree, err := unix.OpenTree(unix.AT_FDCWD, source, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return err
	}
	defer unix.Close(tree) //nolint:errcheck // closing the descriptor doesn't affect an attached mount
	attr := unix.MountAttr{Propagation: unix.MS_PRIVATE, Attr_set: unix.MOUNT_ATTR_RDONLY | unix.MOUNT_ATTR_NOSUID | unix.MOUNT_ATTR_NODEV | unix.MOUNT_ATTR_NOEXEC}
	if err := unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &attr); err != nil {
		return err
	}
	return kernel.OnOwnThread(func() error {
		if err := errors.Join(unix.Unshare(unix.CLONE_FS), unix.Setns(int(mounts.Fd()), unix.CLONE_NEWNS)); err != nil || isFile(path, own) {
			return err
		}
		return cover(path, tree, table)
	})
}

// cover mounts a tree over a file. It fails if the mount would propagate to other namespaces, which is the case while
// the container is being set up. The table argument is the content of the namespace's mountinfo.
func cover(path string, tree int, table []byte) error {
	target, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(target) //nolint:errcheck // an O_PATH descriptor has nothing to flush
	var at unix.Statx_t
	if err := unix.Statx(target, "", unix.AT_EMPTY_PATH, unix.STATX_MNT_ID, &at); err != nil {
		return err
	}
	if !regexp.MustCompile(fmt.Sprintf(`(?m)^%d (\S+ ){5}(-|master:\d+) `, at.Mnt_id)).Match(table) {
		return errors.New("the mount is shared")
	}
	return unix.MoveMount(tree, "", target, "", unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH)
}

func isFile(path string, file os.FileInfo) bool {
	found, err := os.Stat(path)
	return err == nil && os.SameFile(found, file)
}
