package image

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// TryMappedOverlay is like TryOverlay, for a container with a user namespace. Call it only for a folder in which TryOverlay succeeds.
// It returns ErrNoMappedOverlays if ID-mapped mounts work but overlays on them don't. The image can still be copied in that case.
func TryMappedOverlay(folder string) error {
	users, err := newUserNamespace()
	if err != nil {
		return fmt.Errorf("make a user namespace: %w", err)
	}
	defer users.Close() //nolint:errcheck // the file is only a namespace handle, so a Close error is harmless
	return tryMount(folder, func(dir string) error {
		if err := mapFolder(dir, users); err != nil {
			return fmt.Errorf("make an ID-mapped mount: %w", err)
		}
		err := unix.Mount("overlay", filepath.Join(dir, "root"), "overlay", unix.MS_NODEV, trialOptions(dir))
		if errors.Is(err, unix.EINVAL) {
			err = ErrNoMappedOverlays
		}
		return errors.Join(err, unix.Unmount(dir, unix.MNT_DETACH))
	})
}

// newUserNamespace returns a user namespace that maps only root. Creating it takes a new process, which is killed right away.
func newUserNamespace() (*os.File, error) {
	root := []syscall.SysProcIDMap{{Size: 1}}
	holder := &exec.Cmd{
		Path: "/proc/self/exe", Args: []string{"mezzo-trial", "-help"}, Env: []string{},
		SysProcAttr: &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER, UidMappings: root, GidMappings: root},
	}
	if err := holder.Start(); err != nil {
		return nil, err
	}
	defer func() { _, _ = holder.Process.Kill(), holder.Wait() }()
	return os.Open(fmt.Sprintf("/proc/%d/ns/user", holder.Process.Pid)) // this file exists until Wait, even if the process has ended
}

// mapFolder mounts an ID-mapped view of dir on top of dir.
func mapFolder(dir string, users *os.File) error {
	tree, err := unix.OpenTree(unix.AT_FDCWD, dir, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return err
	}
	defer unix.Close(tree) //nolint:errcheck // closing the descriptor doesn't undo the attached mount
	attr := unix.MountAttr{Attr_set: unix.MOUNT_ATTR_IDMAP, Userns_fd: uint64(users.Fd())}
	if err := unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &attr); err != nil {
		return err
	}
	return unix.MoveMount(tree, "", unix.AT_FDCWD, dir, unix.MOVE_MOUNT_F_EMPTY_PATH)
}
