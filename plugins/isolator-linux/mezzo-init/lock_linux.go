package main

import (
	"errors"
	"runtime"
	"slices"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

// When a mount namespace ends, the kernel detaches the mounts that aren't locked. Another container could keep a folder open until then, and
// reach what they covered. The kernel locks mounts only when it copies a mount namespace for another user namespace. So a child process
// does that, and sends back the parts that have covers.

// lockCovers replaces /proc and /sys with locked copies, so that root in another container can't write to /proc/sys. If the machine allows no
// user namespaces, all of /proc becomes read-only instead.
func (r root) lockCovers(proc, sys tree) error {
	s := newScript()
	// Descriptors stay in the old namespace. Only the root and the working directory move to the new one.
	s.must(copying, unix.SYS_FCHDIR, uintptr(proc))
	s.must(copying, unix.SYS_CHROOT, address(s, unsafe.StringData(".\x00")))
	s.must(copying, unix.SYS_FCHDIR, uintptr(sys))
	s.must(copying, unix.SYS_UNSHARE, unix.CLONE_NEWNS)
	copies, err := s.lockedCopies("/", "")
	if errors.Is(err, errNoUserNamespace) {
		return unix.MountSetattr(int(proc), "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY})
	}
	if err != nil {
		return err
	}
	defer closeAll(copies...)
	return errors.Join(r.replace("proc", proc, tree(copies[0])), r.replace("sys", sys, tree(copies[1])))
}

// lock unmounts a tree, and calls mount with a locked copy. It does nothing if the machine allows no user namespaces.
func (t tree) lock(mount func(tree) error) error {
	before, err := openRoot(".")
	if err != nil {
		return err
	}
	defer before.close()
	if err := unix.Fchdir(int(t)); err != nil { // the child may lack the permission
		return err
	}
	s := newScript()
	s.must(copying, unix.SYS_UNSHARE, unix.CLONE_NEWNS)
	copies, err := s.lockedCopies("")
	defer closeAll(copies...)
	if errors.Is(err, errNoUserNamespace) {
		return unix.Fchdir(int(before))
	}
	if err == nil {
		err = unix.Unmount(".", unix.MNT_DETACH)
	}
	if err = errors.Join(err, unix.Fchdir(int(before))); err != nil {
		return err
	}
	return mount(tree(copies[0]))
}

const copying = "copy mounts"

var errNoUserNamespace = errors.New("can't make a user namespace")

// lockedCopies runs the script in a new user namespace, where it must make a mount namespace. It then returns copies of up to two paths in
// there, including everything mounted below them. "" is the working directory.
func (s *script) lockedCopies(paths ...string) ([]int, error) {
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer closeAll(ends[:]...)
	rights := unix.UnixRights([]int{0, 1}[:len(paths)]...)
	s.sendCopies(paths, ends[1], rights)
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
		if copies := initproto.ParseFiles(received[:n]); len(copies) == len(paths) {
			return copies, nil
		}
	}
	return nil, errors.New("the process that copies the mounts failed")
}

// sendCopies adds steps that copy mounts, as descriptors 0 and 1, and then pass those descriptors over a socket. rights is the control message
// that lists them.
func (s *script) sendCopies(paths []string, socket int, rights []byte) {
	const flags = unix.OPEN_TREE_CLONE | unix.AT_RECURSIVE | unix.AT_EMPTY_PATH
	cwd := unix.AT_FDCWD
	for fd, path := range paths {
		s.try(unix.SYS_CLOSE, uintptr(fd))
		s.must(copying, unix.SYS_OPEN_TREE, uintptr(cwd), address(s, unsafe.StringData(path+"\x00")), flags) //nolint:gosec // the kernel reads an int
	}
	message := &unix.Msghdr{Control: &rights[0]}
	message.SetControllen(len(rights))
	s.must(copying, unix.SYS_SENDMSG, uintptr(socket), address(s, message))
}

// replace puts a tree in place of the mount on a folder directly below the root.
func (r root) replace(name string, old, with tree) error {
	if err := unix.Unmount(descriptorPath(int(old)), unix.MNT_DETACH); err != nil {
		return err
	}
	return r.attachFolder(name, with)
}
