//go:build linux

package keeper

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// hide gives this thread a mount namespace in which empty folders cover the hidden ones. The folder named by kept stays visible.
func hide(hidden []string, kept string) error {
	if len(hidden) == 0 {
		return nil
	}
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("make a mount namespace: %w", err)
	}
	// New mounts on the machine appear here, but ours don't appear there.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return fmt.Errorf("stop mount propagation to the machine: %w", err)
	}
	source, err := os.Open(kept)
	if err != nil {
		return err
	}
	defer source.Close() //nolint:errcheck // it only names the folder
	for _, folder := range hidden {
		err := unix.Mount("hidden", folder, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "mode=755")
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("hide %s: %w", folder, err)
		}
	}
	defer unix.Umask(unix.Umask(0))
	if err := os.MkdirAll(kept, 0o755); err != nil { //nolint:gosec // the command's user has to pass through
		return err
	}
	if err := unix.Mount(fmt.Sprintf("/proc/self/fd/%d", source.Fd()), kept, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return fmt.Errorf("mount %s: %w", kept, err)
	}
	return nil
}
