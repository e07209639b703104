//go:build linux

package local

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	leastSize = 8 << 20
	// contents is the folder of an image that tasks get. Databases refuse to start in one that has a lost+found.
	contents = "data"
	// maker is the extended attribute that records whose task created an image. The user can't own the file, or they could forge a file
	// system.
	maker = "trusted.mezzo.user"
)

// checkRoom returns an error if a user may not have another volume.
func (v *Volumes) checkRoom(uid uint32) error {
	var fs unix.Statfs_t
	entries, err := os.ReadDir(v.folder)
	if err = errors.Join(err, unix.Statfs(v.folder, &fs)); err != nil {
		return err
	}
	user, all, own := strconv.Itoa(int(uid)), int64(v.config.Size), int64(v.config.Size)
	for _, e := range entries {
		if info, err := e.Info(); err == nil && info.Mode().IsRegular() {
			all += info.Size()
			var id [16]byte
			if n, err := unix.Getxattr(filepath.Join(v.folder, e.Name()), maker, id[:]); err == nil && string(id[:n]) == user {
				own += info.Size()
			}
		}
	}
	const tooMuch = "%s would have %d MiB, but %s is %d MiB; ask the agent's operator to delete some, or to raise the limit"
	total := cmp.Or(int64(v.config.MaxTotalSize), int64(fs.Blocks)*int64(fs.Frsize)/2) //nolint:gosec,unconvert // the types depend on the architecture
	if limit := cmp.Or(int64(v.config.MaxSizePerUser), total/2); own > limit {
		return fmt.Errorf(tooMuch, "the volumes of user "+user, own>>20, "max_size_per_user", limit>>20)
	}
	if all > total {
		return fmt.Errorf(tooMuch, "all volumes together", all>>20, "max_total_size", total>>20)
	}
	if free := int64(fs.Bavail) * int64(fs.Frsize); free < int64(v.config.Size) { //nolint:gosec,unconvert // as above
		return fmt.Errorf("a volume takes %d MiB, but only %d MiB are free in %s; use another agent, or try again later", v.config.Size>>20, free>>20, v.folder)
	}
	return nil
}

// makeImage creates a file system image with the contents of the folder root.
func makeImage(ctx context.Context, image, root string, size int64, uid uint32) error {
	if err := errors.Join(os.WriteFile(image, nil, 0o600), os.Truncate(image, size)); err != nil {
		return err
	}
	if err := unix.Setxattr(image, maker, []byte(strconv.Itoa(int(uid))), 0); err != nil {
		return fmt.Errorf("set the attribute %s: %w; %s", maker, err, withoutImages)
	}
	if err := run(ctx, "mkfs.ext4", "-q", "-m", "0", "-E", "lazy_itable_init=1,lazy_journal_init=1", "-d", root, image); err != nil {
		return err
	}
	return allocate(image, size) // last, because mkfs frees the unused blocks
}

// allocate reserves the disk space for an image, if its file system can do that. Otherwise, any task that fills the disk could damage the volume:
// the file system in the image would accept writes that it can't store.
func allocate(image string, size int64) error {
	file, err := os.OpenFile(image, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer file.Close() //nolint:errcheck // nothing is written through it
	for err = unix.EINTR; errors.Is(err, unix.EINTR); {
		err = unix.Fallocate(int(file.Fd()), 0, 0, size) //nolint:gosec // a descriptor
	}
	if err != nil && !errors.Is(err, unix.EOPNOTSUPP) {
		return fmt.Errorf("reserve %d MiB of disk space: %w", size>>20, err)
	}
	return nil
}

// mountImage does nothing if the image is mounted there. If a task still has one of its files open, mount(8) finds the same loop device, so
// the file system is never in use twice.
func mountImage(ctx context.Context, image, at string) error {
	if _, err := os.Lstat(filepath.Join(at, contents)); err == nil {
		return nil
	}
	if err := os.MkdirAll(at, 0o700); err != nil {
		return err
	}
	return run(ctx, "mount", "-t", "ext4", "-o", "loop,nosuid,nodev,noinit_itable", image, at)
}

const withoutImages = "to keep volumes in folders without a limit, set size = 0"

// run runs a program of the machine. Plugins have no PATH.
func run(ctx context.Context, program string, arguments ...string) error {
	for _, folder := range []string{"/usr/sbin", "/usr/bin", "/sbin", "/bin"} {
		path, err := exec.LookPath(filepath.Join(folder, program))
		if err != nil {
			continue
		}
		cmd := exec.CommandContext(ctx, path, arguments...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // the next process may run it again
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", program, err, bytes.TrimSpace(out))
		}
		return nil
	}
	return fmt.Errorf("%s is missing: install e2fsprogs and util-linux, or, %s", program, withoutImages)
}
