//go:build linux

package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// growing is an extended attribute that is set while an image file is larger than its file system. It holds the previous size.
const growing = "trusted.mezzo.growing"

func sizeOf(image string, info os.FileInfo) int64 {
	if size, err := strconv.ParseInt(attribute(image, growing), 10, 64); err == nil {
		return size
	}
	return info.Size()
}

// grow enlarges an image to at least size bytes. If the image isn't mounted, grow also finishes an interrupted resize.
// The argument named "at" is this agent's mount point for the image.
func (v *Volumes) grow(ctx context.Context, image, at string, size int64) error {
	info, err := os.Stat(image)
	if err != nil {
		return err
	}
	has, inUse := sizeOf(image, info), mounted(at)
	if size > info.Size() {
		if err := v.extend(image, info, size); err != nil {
			return err
		}
	}
	if attribute(image, growing) == "" || inUse && size <= has {
		return nil
	}
	if inUse {
		if err := resizeOnline(ctx, image); err != nil {
			return fmt.Errorf("it can't grow while it's in use, and will when it's next mounted: %w", err)
		}
	} else if err := resizeOffline(ctx, image, func() error { return nil }); err != nil {
		return err
	}
	if v.config.Reserve { // the resize programs may have deallocated the blocks that they zeroed
		if err := allocate(image, max(size, info.Size())); err != nil {
			return err
		}
	}
	return unix.Removexattr(image, growing)
}

// extend enlarges an image's file, but not the file system in it.
func (v *Volumes) extend(image string, info os.FileInfo, size int64) error {
	v.creating.Lock()
	defer v.creating.Unlock()
	if err := v.checkRoom(attribute(image, maker), info.Size(), size); err != nil {
		return err
	}
	if err := setAttribute(image, growing, sizeOf(image, info)); err != nil {
		return err
	}
	if v.config.Reserve {
		if err := allocate(image, size); err != nil {
			return err
		}
	}
	return os.Truncate(image, size)
}

// resizeOnline has the kernel grow a mounted file system. That needs CAP_SYS_RESOURCE.
func resizeOnline(ctx context.Context, image string) error {
	device, err := loopDevice(ctx, image)
	if err == nil {
		err = run(ctx, "losetup", "--set-capacity", device)
	}
	if err == nil {
		err = run(ctx, "resize2fs", device)
	}
	return err
}

// resizeOffline grows a file system that isn't mounted. An interruption could damage it, so the resize programs keep
// running even if the call or the plugin ends. They inherit a file lock, which the next attempt waits for.
// It calls prepare once it has checked the file system.
func resizeOffline(ctx context.Context, image string, prepare func() error) error {
	file, err := os.Open(image)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := unix.Flock(int(file.Fd()), unix.LOCK_EX); err != nil { //nolint:gosec // a descriptor
		return fmt.Errorf("lock %s: %w", image, err)
	}
	if err := awaitDetached(ctx, image); err != nil {
		return err
	}
	finish := func(program string, arguments ...string) error {
		cmd, err := command(context.WithoutCancel(ctx), program, arguments...)
		if err != nil {
			return err
		}
		cmd.ExtraFiles, cmd.SysProcAttr = []*os.File{file}, &syscall.SysProcAttr{Setsid: true}
		return runDetached(cmd)
	}
	var exit *exec.ExitError
	if err := finish("e2fsck", "-f", "-p", image); err != nil && (!errors.As(err, &exit) || exit.ExitCode() != 1) { // 1: it fixed errors
		return err
	}
	if err := prepare(); err != nil {
		return err
	}
	return finish("resize2fs", image)
}

// runDetached runs cmd and collects its output in a file. With a pipe, the command would die of SIGPIPE if the plugin exited first.
func runDetached(cmd *exec.Cmd) error {
	fd, err := unix.MemfdCreate("output", unix.MFD_CLOEXEC)
	if err != nil {
		return fmt.Errorf("create a file for output: %w", err)
	}
	out := os.NewFile(uintptr(fd), "output") //nolint:gosec // a descriptor
	defer out.Close()
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Run(); err != nil {
		text := make([]byte, 4096)
		n, _ := out.ReadAt(text, 0)
		return fmt.Errorf("%s: %w: %s", cmd.Path, err, strings.TrimSpace(string(text[:n])))
	}
	return nil
}

// loopDevice returns the device through which the kernel uses an image, or "".
func loopDevice(ctx context.Context, image string) (string, error) {
	return output(ctx, "losetup", "--noheadings", "--output", "NAME", "--associated", image)
}

// detachTimeout is how long the kernel may take to release an image after it's unmounted.
const detachTimeout = 10 * time.Second

// awaitDetached waits until the kernel releases an image. It fails if another agent or an open file keeps the image in use.
func awaitDetached(ctx context.Context, image string) error {
	waiting, stop := context.WithTimeout(ctx, detachTimeout)
	defer stop()
	pause := backoff.Backoff{First: 10 * time.Millisecond, Last: time.Second}
	for {
		device, err := loopDevice(ctx, image)
		if err != nil || device == "" {
			return err
		}
		if pause.Wait(waiting) != nil {
			return fmt.Errorf("it's still in use, through %s", device)
		}
	}
}
