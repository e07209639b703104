//go:build linux && cgo

package nvidia

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// modprobeTimeout is the time limit for nvidia-modprobe. It's shorter than a GPU check's timeout, so that the check can report a hang.
const modprobeTimeout = 10 * time.Second

// programFolders lists the folders to search for nvidia-modprobe, relative to the driver's root.
var programFolders = []string{"/usr/bin", "/usr/sbin", "/bin", "/sbin", "/usr/local/bin"}

// modprobeCommand returns the shell command that is equivalent to d.modprobe(args).
func (d *Driver) modprobeCommand(args string) string {
	if d.root == "/" {
		return "nvidia-modprobe " + args
	}
	return "chroot " + d.root + " nvidia-modprobe " + args
}

// modprobe runs nvidia-modprobe, which loads a kernel module and makes its device files with the owner and mode that
// the driver is configured for. Concurrent calls with the same arguments share one run.
func (d *Driver) modprobe(args string) error {
	_, err, _ := d.modprobes.Do(args, func() (any, error) { return nil, d.runModprobe(strings.Fields(args)) })
	return err
}

func (d *Driver) runModprobe(args []string) error {
	n := slices.IndexFunc(programFolders, func(folder string) bool {
		_, err := os.Lstat(filepath.Join(d.root, folder, "nvidia-modprobe")) // a symlink might resolve only inside the driver's root
		return err == nil
	})
	if n < 0 {
		return errors.New("the program isn't installed")
	}
	ctx, cancel := context.WithTimeout(context.Background(), modprobeTimeout)
	defer cancel()
	var output firstBytes
	cmd := exec.CommandContext(ctx, filepath.Join(programFolders[n], "nvidia-modprobe"), args...) //nolint:gosec // it's part of the driver
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = "/", &output, &output, time.Second
	if d.root != "/" { // use chroot, because nvidia-modprobe always creates its files in /dev
		cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: d.root}
	}
	err := cmd.Run()
	switch {
	case err != nil && ctx.Err() != nil:
		return fmt.Errorf("it didn't finish in %v", modprobeTimeout)
	case err != nil && len(output) > 0:
		return fmt.Errorf("%w: %q", err, strings.TrimSpace(string(output)))
	}
	return err
}

// firstBytes is a writer that keeps only the start of a program's output, for use in an error message.
type firstBytes []byte

func (b *firstBytes) Write(p []byte) (int, error) {
	const most = 200
	*b = append(*b, p[:min(len(p), most-len(*b))]...)
	return len(p), nil
}
