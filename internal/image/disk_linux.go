package image

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
)

// TryOverlay returns an error if overlayfs can't have its files in a folder, as on NFS or on another overlay. It needs root.
func TryOverlay(folder string) error { return tryMount(folder, mountOverlay) }

// tryMount calls mount in a new mount namespace, with a temporary folder that has an overlay's folders.
func tryMount(folder string, mount func(dir string) error) (err error) {
	dir, err := os.MkdirTemp(folder, "overlay-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	for _, name := range []string{"lower", "upper", "work", "root"} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o755); err != nil {
			return err
		}
	}
	return kernel.OnOwnThread(func() error { // the mounts end with the thread
		if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
			return fmt.Errorf("make a mount namespace: %w", err)
		}
		if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
			return fmt.Errorf("make the mounts our own: %w", err)
		}
		return mount(dir)
	})
}

// trialOptions returns the options of an overlay in a folder from tryMount.
func trialOptions(dir string) string {
	return fmt.Sprintf("lowerdir=%s/lower,upperdir=%s/upper,workdir=%s/work", dir, dir, dir)
}

// mountOverlay mounts an overlay, and deletes a file in it.
func mountOverlay(dir string) error {
	file := filepath.Join(dir, "lower", "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		return err
	}
	root := filepath.Join(dir, "root")
	if err := unix.Mount("overlay", root, "overlay", 0, trialOptions(dir)); err != nil {
		return fmt.Errorf("mount an overlay: %w", err)
	}
	return errors.Join(os.Remove(filepath.Join(root, "file")), unix.Unmount(root, unix.MNT_DETACH))
}

// syncDisk returns when everything that was written to a folder's file system has reached the disk.
func syncDisk(folder string) error { return kernel.SyncFileSystem(folder) }

// freeShare returns which share of a folder's file system is free.
func freeShare(folder string) (float64, error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(folder, &fs); err != nil {
		return 0, err
	}
	return float64(fs.Bavail) / float64(max(fs.Blocks, 1)), nil
}

// Lock locks a folder with flock(2): for everybody else, or only against those who want it for themselves. It returns
// fs.ErrNotExist if the folder was moved or removed meanwhile.
func Lock(name string, exclusive bool) (*os.File, error) {
	how := unix.LOCK_SH
	if exclusive {
		how = unix.LOCK_EX
	}
	return lock(name, how)
}

func lock(name string, how int) (*os.File, error) {
	f, err := os.OpenFile(name, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), how); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", name, err), f.Close())
	}
	locked, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	if now, err := os.Stat(name); err != nil || !os.SameFile(locked, now) {
		_ = f.Close()
		return nil, fmt.Errorf("lock %s: %w", name, cmp.Or(err, fs.ErrNotExist))
	}
	return f, nil
}

// tryLock locks a folder or file with flock(2), unless somebody else has. A file that is missing or can never be opened counts as
// idle. After any other error, such as running out of descriptors, it counts as busy, because a pull may hold the lock.
func tryLock(name string) (unlock func(), idle bool) {
	f, err := lock(name, unix.LOCK_EX|unix.LOCK_NB)
	if err != nil {
		return func() {}, errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, unix.ELOOP) || errors.Is(err, unix.ENXIO)
	}
	return func() { _ = f.Close() }, true
}
