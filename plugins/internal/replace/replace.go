//go:build linux

// Package replace replaces the secret volumes of a running container and signals the container, for runtimes that
// implement isolator.FileReplacer. The package has few imports, because mezzo-init links it.
package replace

import (
	"errors"
	"io"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/lookup"
)

const (
	// moveBeneath is MOVE_MOUNT_BENEATH, which came with Linux 6.5.
	moveBeneath   = 0x200
	byDescriptors = unix.MOVE_MOUNT_F_EMPTY_PATH | unix.MOVE_MOUNT_T_EMPTY_PATH
	// maxSecretMounts limits a container's secret mounts, which pile up before Linux 6.5 because replaced files stay mounted.
	maxSecretMounts = 500
	// secretMount identifies the lines in mountinfo for the files that a runtime has mounted.
	secretMount = " - ramfs secrets "
)

// Container is a running container. Call its methods as root, on a locked thread in the container's mount namespace.
// The thread must not share its working directory with other threads.
type Container struct {
	Proc    int    // a file descriptor for the machine's /proc
	First   string // the first process's pid in that /proc
	Sandbox string // the sandbox's path inside the container
	Owner   int    // the user whose files may be replaced, as a UID on the machine
}

// File replaces the content of a secret volume. A relative path is in the sandbox.
func (c Container) File(path, content string) error {
	absolute := path
	if !strings.HasPrefix(path, "/") {
		absolute = c.Sandbox + "/" + path
	}
	if err := c.replaceFile(absolute, content); err != nil {
		return errors.New("replace " + path + ": " + err.Error())
	}
	return nil
}

// replaceFile mounts a new file in place of the old one. A process that has the old file open keeps reading the old content.
func (c Container) replaceFile(path, content string) error {
	old, info, err := openSecret(path, c.Owner)
	if err != nil {
		return err
	}
	defer closeFD(old)
	if info.Size == uint64(len(content)) && readIn(c.Proc, pathOf(old)) == content {
		return nil
	}
	if strings.Count(readIn(c.Proc, "thread-self/mountinfo"), secretMount) >= maxSecretMounts {
		switch err := c.apart(func() error { return c.overwriteHidden(path, content) }); {
		case err == nil:
			return c.unmount(old)
		case !errors.Is(err, errNoneHidden):
			return err
		}
	}
	fresh, err := c.newSecret(content, info)
	if err != nil {
		return err
	}
	defer closeFD(fresh)
	err = unix.MoveMount(fresh, "", old, "", byDescriptors|moveBeneath)
	if errors.Is(err, unix.EINVAL) {
		return unix.MoveMount(fresh, "", old, "", byDescriptors)
	}
	if err != nil {
		return err
	}
	return c.unmount(old)
}

func (c Container) unmount(fd int) error {
	if err := unix.Fchdir(c.Proc); err != nil {
		return err
	}
	return unix.Unmount(pathOf(fd), unix.MNT_DETACH)
}

// pathOf returns the path of a file descriptor, relative to /proc.
func pathOf(fd int) string { return "thread-self/fd/" + strconv.Itoa(fd) }

// apart calls f in a private copy of the mount namespace, so the container doesn't see what f mounts or unmounts.
func (c Container) apart(f func() error) (err error) {
	mounts, err := unix.Openat(c.Proc, "thread-self/ns/mnt", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer closeFD(mounts)
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return err
	}
	defer func() {
		if stuck := unix.Setns(mounts, unix.CLONE_NEWNS); stuck != nil {
			err = stuck
		}
	}()
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return err
	}
	return f()
}

// openSecret opens a secret file that a runtime created for the given owner. If path isn't such a file, the error is
// always the same, so that it reveals nothing about folders that the user can't read.
func openSecret(path string, owner int) (int, *unix.Statx_t, error) {
	top, err := unix.Open("/", unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, nil, err
	}
	defer closeFD(top)
	var info unix.Statx_t
	var fs unix.Statfs_t
	fd, err := lookup.Open(top, path, unix.RESOLVE_IN_ROOT)
	if err == nil {
		if unix.Fstatfs(fd, &fs) == nil && fs.Type == unix.RAMFS_MAGIC && unix.Statx(fd, "", unix.AT_EMPTY_PATH, unix.STATX_BASIC_STATS|unix.STATX_MNT_ID, &info) == nil &&
			info.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0 && info.Mode&unix.S_IFMT == unix.S_IFREG && int(info.Uid) == owner {
			return fd, &info, nil
		}
		closeFD(fd)
	}
	return -1, nil, errors.New("it isn't one of the task's files")
}

// newSecret returns a detached mount of a new read-only file that has the same owner and mode as the file it replaces.
// Before Linux 6.15, the source of a bind mount must be mounted in the caller's namespace. The container must not see
// that source, so the thread leaves the container's namespace for a moment.
func (c Container) newSecret(content string, like *unix.Statx_t) (tree int, err error) {
	folder, err := newRamfs()
	if err != nil {
		return -1, err
	}
	defer closeFD(folder)
	fd, err := unix.Openat(folder, "file", unix.O_WRONLY|unix.O_CREAT|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	file := os.NewFile(uintptr(fd), "new file")
	_, err = file.WriteString(content)
	if err = errors.Join(err, unix.Fchown(fd, int(like.Uid), int(like.Gid)), unix.Fchmod(fd, uint32(like.Mode&0o777)), file.Close()); err != nil {
		return -1, err
	}
	err = c.apart(func() (err error) {
		if err := unix.MoveMount(folder, "", unix.AT_FDCWD, "/", unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
			return err
		}
		tree, err = readOnlyMount(folder, "file", like.Mode&0o111 != 0)
		return err
	})
	return tree, err
}

// newRamfs returns a detached ramfs mount. The kernel never swaps its files out.
func newRamfs() (int, error) {
	fs, err := unix.Fsopen("ramfs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return -1, err
	}
	defer closeFD(fs)
	if err := errors.Join(unix.FsconfigSetString(fs, "source", "secrets"), unix.FsconfigSetString(fs, "mode", "700"), unix.FsconfigCreate(fs)); err != nil {
		return -1, err
	}
	return unix.Fsmount(fs, unix.FSMOUNT_CLOEXEC, 0)
}

// readOnlyMount returns a detached, read-only bind mount of a file.
func readOnlyMount(folder int, name string, executable bool) (int, error) {
	tree, err := unix.OpenTree(folder, name, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return -1, err
	}
	attr := unix.MountAttr{Propagation: unix.MS_PRIVATE, Attr_set: unix.MOUNT_ATTR_RDONLY | unix.MOUNT_ATTR_NOSUID | unix.MOUNT_ATTR_NODEV}
	if !executable {
		attr.Attr_set |= unix.MOUNT_ATTR_NOEXEC
	}
	if err := unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &attr); err != nil {
		closeFD(tree)
		return -1, err
	}
	return tree, nil
}

func closeFD(fd int) { _ = unix.Close(fd) }

func readIn(folder int, path string) string {
	fd, err := unix.Openat(folder, path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return ""
	}
	file := os.NewFile(uintptr(fd), path)
	defer file.Close() //nolint:errcheck // only read
	text, _ := io.ReadAll(file)
	return string(text)
}
