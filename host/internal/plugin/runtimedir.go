package plugin

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin/cgroup"
	"github.com/mezzo-cluster/mezzo/internal/sys/ownfolder"
)

// claimRuntimeDir locks the runtime folder for this host, and removes what a killed host has left in it and in the
// cgroup. It fails if another host has the lock.
func (h *Host) claimRuntimeDir() error {
	dir := h.options.RuntimeDir
	if dir == "" || !filepath.IsAbs(dir) {
		return fmt.Errorf("the plugins' runtime folder %q isn't an absolute path", dir)
	}
	release, err := claimDir(dir)
	if err != nil {
		return fmt.Errorf("claim the plugins' runtime folder: %w", err)
	}
	h.mu.Lock()
	h.release = release
	h.mu.Unlock()
	// Check after the claim. Until then, another daemon can remove the shared folder, and anybody can create it again.
	if shared := h.options.UsersDir; shared != "" {
		if err := ownfolder.Check(shared); err != nil {
			return fmt.Errorf("claim the plugins' runtime folder: %w", err)
		}
	}
	if err := emptyDir(dir); err != nil {
		return fmt.Errorf("clear the plugins' runtime folder: %w", err)
	}
	if h.options.Cgroup != "" {
		if err := cgroup.Clear(h.options.Cgroup); err != nil {
			h.options.Logger.Warn("cgroups of an earlier host's plugins not removed", "error", err)
		}
	}
	return os.Chmod(dir, 0o711)
}

// releaseRuntimeDir removes and unlocks the runtime folder, if this host has claimed it. It also gives up the dynamic users.
func (h *Host) releaseRuntimeDir() {
	h.options.users.release()
	h.mu.Lock()
	release := h.release
	h.release = nil
	h.mu.Unlock()
	if release != nil {
		release()
	}
}

// MakeShared creates a folder for Options.UsersDir if it's missing. It returns an error if other users could put something there.
func MakeShared(dir string) error {
	err := makePassable(dir)
	if err == nil {
		err = ownfolder.Check(dir)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil // another daemon has just removed it, because it was empty
	}
	return err
}

// makePassable creates a folder and its missing parents. Plugins that run as other users must be able to pass through them,
// whatever the umask is.
func makePassable(dir string) error {
	err := os.Mkdir(dir, 0o711)
	if errors.Is(err, fs.ErrNotExist) {
		if err := makePassable(filepath.Dir(dir)); err != nil {
			return err
		}
		err = os.Mkdir(dir, 0o711)
	}
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return os.Chmod(dir, 0o711)
}

func emptyDir(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.Name() == lockName {
			continue
		}
		if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	return nil
}
