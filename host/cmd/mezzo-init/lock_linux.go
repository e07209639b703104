package main

import (
	"errors"
	"runtime"
	"slices"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/containerizer/initproto"
)

// lockCovers replaces /proc and /sys with copies in which the kernel has locked all mounts. When a mount namespace ends, the kernel detaches the
// mounts that aren't locked. Root in another container could keep /proc open until then, and write to /proc/sys.
//
// Locks need a user namespace. If the machine allows none, all of /proc becomes read-only instead.
func (r root) lockCovers(proc, sys tree) error {
	copies, err := lockedCopies(proc, sys)
	if errors.Is(err, errNoUserNamespace) {
		return unix.MountSetattr(int(proc), "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY})
	}
	if err != nil {
		return err
	}
	defer closeAll(copies...)
	return errors.Join(r.replace("proc", proc, tree(copies[0])), r.replace("sys", sys, tree(copies[1])))
}

var errNoUserNamespace = errors.New("can't make a user namespace")

// lockedCopies copies two mounts, including everything mounted below them. A child process makes the copies, because the kernel locks mounts only
// when it copies a mount namespace for another user namespace.
func lockedCopies(first, second tree) ([]int, error) {
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer closeAll(ends[:]...)
	rights := unix.UnixRights(0, 1)
	s := newScript()
	s.sendCopies(first, second, ends[1], rights)
	pid, err := s.fork(unix.CLONE_NEWUSER|unix.CLONE_VM, 0)
	if slices.Contains([]error{unix.ENOSPC, unix.EPERM, unix.EACCES, unix.EINVAL, unix.ENOSYS}, err) {
		return nil, errNoUserNamespace
	}
	if err != nil {
		return nil, errors.New("start a process: " + err.Error())
	}
	for err = unix.EINTR; errors.Is(err, unix.EINTR); {
		_, err = unix.Wait4(pid, nil, 0, nil)
	}
	runtime.KeepAlive(s)
	received := make([]byte, len(rights))
	_, n, _, _, err := syscall.Recvmsg(ends[0], nil, received, unix.MSG_CMSG_CLOEXEC)
	if err == nil {
		if copies := initproto.ParseFiles(received[:n]); len(copies) == 2 {
			return copies, nil
		}
	}
	return nil, errors.New("the process that copies the mounts failed")
}

// sendCopies adds steps that copy two mounts in a new mount namespace, as descriptors 0 and 1, and then pass those descriptors over a socket.
// rights is the control message that lists them.
func (s *script) sendCopies(first, second tree, socket int, rights []byte) {
	const what = "copy /proc and /sys"
	here, top := address(s, unsafe.StringData(".\x00")), address(s, unsafe.StringData("/\x00"))
	// Descriptors stay in the old namespace. Only the root and the working directory move to the new one.
	s.must(what, unix.SYS_FCHDIR, uintptr(first))
	s.must(what, unix.SYS_CHROOT, here)
	s.must(what, unix.SYS_FCHDIR, uintptr(second))
	s.must(what, unix.SYS_UNSHARE, unix.CLONE_NEWNS)
	s.must(what, unix.SYS_CLOSE_RANGE, 0, 1)
	cwd := unix.AT_FDCWD
	for _, path := range [...]uintptr{top, here} {
		s.must(what, unix.SYS_OPEN_TREE, uintptr(cwd), path, unix.OPEN_TREE_CLONE|unix.AT_RECURSIVE) //nolint:gosec // the kernel reads an int
	}
	message := &unix.Msghdr{Control: &rights[0]}
	message.SetControllen(len(rights))
	s.must(what, unix.SYS_SENDMSG, uintptr(socket), address(s, message))
}

// replace puts a tree in place of the mount on a folder directly below the root.
func (r root) replace(name string, old, with tree) error {
	if err := unix.Unmount(descriptorPath(int(old)), unix.MNT_DETACH); err != nil {
		return err
	}
	return r.attachFolder(name, with)
}
