package main

import (
	"errors"
	"strconv"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

// awaitAny waits until one of the file descriptors is ready, or a signal arrives.
func awaitAny(polled []unix.PollFd) {
	_, _ = block(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&polled[0])), uintptr(len(polled)), 0, 0)
}

// obeyQuotas keeps this thread from exceeding disk quotas, and from using the blocks that are reserved for root.
func obeyQuotas() {
	header, sets := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, [2]unix.CapUserData{}
	if unix.Capget(&header, &sets[0]) == nil {
		sets[0].Effective &^= 1 << unix.CAP_SYS_RESOURCE
		_ = unix.Capset(&header, &sets[0]) // dropping a capability is always allowed
	}
}

// divertOwn sends the output of mezzo-init's own container through pipes to the sandbox's files.
//
// Some images log by writing to /proc/1/fd/1, but a container mustn't see mezzo-init's file descriptors. So divertOwn
// covers /proc/1/fd with a folder that holds only two named pipes.
func (s *streams) divertOwn(plan *initproto.Plan, sandbox int) error {
	folder, err := coverDescriptors(plan)
	if err != nil { // the command can run without /proc/1/fd
		return s.divert(plan.Rotation, sandbox, [2]int{1, 2}, anonymousPipe)
	}
	defer folder.close()
	err = s.divert(plan.Rotation, sandbox, [2]int{1, 2}, func(stream int) (r, w int, err error) {
		r, w, err = namedPipe(int(folder), strconv.Itoa(stream))
		_ = unix.Fchown(w, plan.MachineID(plan.UID), plan.MachineID(plan.GID)) // some entrypoints chown their stdout and stderr
		return r, w, err
	})
	if err != nil {
		return err
	}
	fixed, err := copyFrom(int(folder), "", initproto.Mount{Flags: unix.MS_RDONLY}) // so the container can't redirect /proc/self/fd/N
	if err != nil {
		return err
	}
	defer fixed.close()
	return fixed.attach(int(folder))
}

// coverDescriptors mounts an empty folder at /proc/1/fd, and returns it.
func coverDescriptors(plan *initproto.Plan) (tree, error) {
	if !plan.OwnProcesses() || plan.Root == nil && !isProcCovered() {
		return -1, errors.ErrUnsupported
	}
	target, err := openSystem("/proc/1/fd", unix.PROC_SUPER_MAGIC)
	if err != nil {
		return -1, err
	}
	defer closeAll(target)
	folder, err := newTree("tmpfs", unix.MOUNT_ATTR_NOSUID|unix.MOUNT_ATTR_NODEV|unix.MOUNT_ATTR_NOEXEC, "mode=755")
	if err != nil {
		return -1, err
	}
	if err := folder.attach(target); err != nil {
		folder.close()
		return -1, err
	}
	return folder, nil
}

// isProcCovered reports whether a mount already hides part of /proc. Such a mount stops the container from mounting a new
// /proc in a user namespace. If one exists, the caller can add its own mount under /proc without breaking anything more.
func isProcCovered() bool {
	var s unix.Stat_t
	return unix.Stat("/proc/locks", &s) == nil && s.Mode&unix.S_IFMT == unix.S_IFCHR
}

// namedPipe creates a named pipe in folder. Every user can open the pipe.
func namedPipe(folder int, name string) (r, w int, err error) {
	if err := errors.Join(unix.Mknodat(folder, name, unix.S_IFIFO, 0), unix.Fchmodat(folder, name, 0o666, 0)); err != nil {
		return -1, -1, err
	}
	if r, err = unix.Openat(folder, name, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0); err != nil {
		return -1, -1, err
	}
	w, err = unix.Openat(folder, name, unix.O_WRONLY|unix.O_CLOEXEC, 0)
	return r, w, err
}
