//go:build linux

package local

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	// contents is the folder of an image that tasks get. Databases refuse to start in one that has a lost+found.
	contents = "data"
	// maker is the extended attribute that records whose task created an image. The user can't own the file, or they could forge a file
	// system.
	maker = "trusted.mezzo.user"
)

// makeImage creates a file system image with the contents of the folder root.
func makeImage(ctx context.Context, image, root string, size, user int64) error {
	if err := errors.Join(os.WriteFile(image, nil, 0o600), os.Truncate(image, size)); err != nil {
		return err
	}
	if err := setAttribute(image, maker, user); err != nil {
		return fmt.Errorf("%w; %s", err, withoutImages)
	}
	// Smaller inodes, which some versions choose for small sizes, would round the times of imported files.
	options := []string{"-q", "-m", "0", "-I", "256", "-E", "lazy_itable_init=1,lazy_journal_init=1", "-d", root}
	if size >= 32<<30 { // the default journal of up to 1 GiB would in time take that much of the disk, even for a volume with little data
		options = append(options, "-J", "size=128")
	}
	return run(ctx, "mkfs.ext4", append(options, image)...)
}

// allocate reserves the disk space for an image, if its file system can do that. Otherwise, writes to the volume fail while the disk is full,
// and a program learns of that only when it calls fsync.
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

// mounted reports whether an image is mounted at a path.
func mounted(at string) bool {
	_, err := os.Lstat(filepath.Join(at, contents))
	return err == nil
}

// mountImage does nothing if the image is mounted there. If a task still has one of its files open, mount(8) finds the same loop device, so
// the file system is never in use twice.
func (v *Volumes) mountImage(ctx context.Context, image, at string) error {
	if mounted(at) {
		return nil
	}
	var file unix.Stat_t
	if err := errors.Join(unix.Stat(image, &file), os.MkdirAll(at, 0o700)); err != nil {
		return err
	}
	options := "loop,nosuid,nodev,noinit_itable,errors=remount-ro"
	if reserved := file.Blocks*512 >= file.Size; !reserved && !v.config.Reserve {
		options += ",discard" // deleting files gives their space back to the disk
	}
	return run(ctx, "mount", "-t", "ext4", "-o", options, image, at)
}

const withoutImages = "to keep volumes in folders without a limit, set size = 0"

// command returns a command for a program of the machine. Plugins have no PATH.
func command(ctx context.Context, program string, arguments ...string) (*exec.Cmd, error) {
	for _, folder := range []string{"/usr/sbin", "/usr/bin", "/sbin", "/bin"} {
		if path, err := exec.LookPath(filepath.Join(folder, program)); err == nil {
			return exec.CommandContext(ctx, path, arguments...), nil
		}
	}
	return nil, fmt.Errorf("%s is missing: install e2fsprogs and util-linux, or, %s", program, withoutImages)
}

// output runs a program of the machine, and returns what it prints.
func output(ctx context.Context, program string, arguments ...string) (string, error) {
	cmd, err := command(ctx, program, arguments...)
	if err != nil {
		return "", err
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // the next process may run it again
	out, err := cmd.CombinedOutput()
	if out = bytes.TrimSpace(out); err != nil {
		return "", fmt.Errorf("%s: %w: %s", program, err, out)
	}
	return string(out), nil
}

func run(ctx context.Context, program string, arguments ...string) error {
	_, err := output(ctx, program, arguments...)
	return err
}
