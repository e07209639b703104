package main

import (
	"errors"
	"io"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

const (
	// moveBeneath is MOVE_MOUNT_BENEATH, which came with Linux 6.5.
	moveBeneath = 0x200
	// maxSecretMounts limits the files in a container. Before Linux 6.5, those that were replaced stay below the new ones.
	maxSecretMounts = 500
)

// replaceFiles carries out initproto.ReplaceFiles, in a visitor.
func replaceFiles(plan *initproto.Plan) error {
	if len(plan.Args)%2 != 0 || len(plan.Args) < 4 || len(plan.Env) != 2 {
		return errors.New("the arguments must be the signals, and the path and the content of each file")
	}
	if plan.Cgroup != "" { // the container pays for the files
		if err := writeIn(cgroupFD, "cgroup.procs", "0"); err != nil {
			return err
		}
	}
	for rest := plan.Args[2:]; len(rest) > 0; rest = rest[2:] {
		path := rest[0]
		if !strings.HasPrefix(path, "/") {
			path = plan.Env[1] + "/" + path
		}
		if err := replaceFile(path, rest[1], plan.MachineID(plan.UID)); err != nil {
			return errors.New("replace " + rest[0] + ": " + err.Error())
		}
	}
	for name := range strings.FieldsSeq(plan.Args[1]) {
		if err := notify(plan.Env[0], name); err != nil {
			return err
		}
	}
	return nil
}

// replaceFile mounts a new file in place of the old one. Whoever has that open keeps reading it.
func replaceFile(path, content string, owner int) error {
	old, info, err := openSecret(path, owner)
	if err != nil {
		return err
	}
	defer closeAll(old)
	self := "thread-self/fd/" + strconv.Itoa(old)
	if info.Size == uint64(len(content)) && readIn(int(realProc), self) == content {
		return nil
	}
	if strings.Count(readIn(int(realProc), "thread-self/mountinfo"), " - ramfs secrets ") >= maxSecretMounts {
		return errors.New("the container's files have changed too often for a kernel before Linux 6.5")
	}
	fresh, err := newSecret(content, info)
	if err != nil {
		return err
	}
	defer fresh.close()
	err = unix.MoveMount(int(fresh), "", old, "", unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH|moveBeneath)
	if errors.Is(err, unix.EINVAL) {
		return fresh.attach(old)
	}
	if err == nil {
		err = unix.Fchdir(int(realProc))
	}
	if err != nil {
		return err
	}
	return unix.Unmount(self, unix.MNT_DETACH)
}

// openSecret opens a file that makeSecrets has made for a user. All others get the same error, because we can look into folders that the
// user can't.
func openSecret(path string, owner int) (int, *unix.Statx_t, error) {
	top, err := openRoot("/")
	if err != nil {
		return -1, nil, err
	}
	defer top.close()
	var info unix.Statx_t
	var fs unix.Statfs_t
	fd, err := top.open(path)
	if err == nil {
		if unix.Fstatfs(fd, &fs) == nil && fs.Type == unix.RAMFS_MAGIC && unix.Statx(fd, "", unix.AT_EMPTY_PATH, unix.STATX_BASIC_STATS, &info) == nil &&
			info.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0 && info.Mode&unix.S_IFMT == unix.S_IFREG && int(info.Uid) == owner {
			return fd, &info, nil
		}
		closeAll(fd)
	}
	return -1, nil, errors.New("it isn't one of the task's files")
}

// newSecret makes a read-only file with the owner and the mode of another. Before Linux 6.15, a file can only be copied from a mount that
// is in our namespace. The container must not see that mount, so this thread leaves its namespace for a moment.
func newSecret(content string, like *unix.Statx_t) (_ tree, err error) {
	mounts, err := unix.Openat(int(realProc), "thread-self/ns/mnt", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	defer closeAll(mounts)
	folder, err := newTree("ramfs", 0, "source=secrets", "mode=700")
	if err != nil {
		return -1, err
	}
	defer folder.close()
	fd, err := unix.Openat(int(folder), "file", unix.O_WRONLY|unix.O_CREAT|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	file := os.NewFile(uintptr(fd), "new file")
	_, err = file.WriteString(content)
	if err = errors.Join(err, unix.Fchown(fd, int(like.Uid), int(like.Gid)), unix.Fchmod(fd, uint32(like.Mode&0o777)), file.Close()); err != nil {
		return -1, err
	}
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return -1, err
	}
	defer func() { err = errors.Join(err, unix.Setns(mounts, unix.CLONE_NEWNS)) }()
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return -1, err
	}
	if err := unix.MoveMount(int(folder), "", unix.AT_FDCWD, "/", unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
		return -1, err
	}
	m := initproto.Mount{Flags: unix.MS_RDONLY | unix.MS_NOSUID | unix.MS_NODEV}
	if like.Mode&0o111 == 0 {
		m.Flags |= unix.MS_NOEXEC
	}
	return copyFrom(int(folder), "file", m)
}

// readIn returns the content of a file in a folder, or nothing after an error.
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
