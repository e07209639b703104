package main

import (
	"errors"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

// openTerminal makes a terminal in the container's /dev/pts, for the command's user.
func openTerminal(plan *initproto.Plan) (master, slave int, err error) {
	const flags = unix.O_RDWR | unix.O_NOCTTY | unix.O_CLOEXEC
	if plan.Namespaces {
		master, err = openMaster(flags)
	} else {
		master, err = unix.Open("/dev/ptmx", flags, 0)
	}
	if err != nil {
		return -1, -1, err
	}
	size := unix.Winsize{Row: uint16(plan.Rows), Col: uint16(plan.Columns)} //nolint:gosec // they have 16 bits
	if err := errors.Join(unix.IoctlSetPointerInt(master, unix.TIOCSPTLCK, 0), unix.IoctlSetWinsize(master, unix.TIOCSWINSZ, &size)); err != nil {
		return -1, -1, err
	}
	peer, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(master), unix.TIOCGPTPEER, flags)
	if errno != 0 {
		return -1, -1, errno
	}
	if plan.SwitchUser || plan.Users != nil {
		err = unix.Fchown(int(peer), plan.MachineID(plan.UID), -1)
	}
	return master, int(peer), err
}

// openMaster opens the real ptmx or nothing, whatever the container has done to its /dev.
func openMaster(flags int) (int, error) {
	pts, err := openSystem("/dev/pts", unix.DEVPTS_SUPER_MAGIC)
	if err != nil {
		return -1, err
	}
	defer closeAll(pts)
	return unix.Openat2(pts, "ptmx", &unix.OpenHow{Flags: uint64(flags), Resolve: unix.RESOLVE_NO_XDEV}) //nolint:gosec // a few bits
}

// openSystem opens a folder if its path has no links and it's on the expected kind of file system.
func openSystem(path string, kind int64) (int, error) {
	fd, err := unix.Openat2(unix.AT_FDCWD, path, &unix.OpenHow{Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_SYMLINKS})
	if err != nil {
		return -1, errors.New("open " + path + ": " + err.Error())
	}
	var fs unix.Statfs_t
	if err := unix.Fstatfs(fd, &fs); err != nil || int64(fs.Type) != kind { //nolint:unconvert // the type differs between architectures
		closeAll(fd)
		return -1, errors.New("the container has replaced " + path)
	}
	return fd, nil
}
