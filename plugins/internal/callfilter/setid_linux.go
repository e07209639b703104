package callfilter

import (
	"errors"
	"runtime"

	"golang.org/x/sys/unix"
)

// ForbidSetID prevents this thread, and the processes that it starts, from setting the setuid or setgid bit on any
// file. As a side effect, they can't run 32-bit programs.
func ForbidSetID() error {
	// These maps list the system calls that take a file mode, each with the index of its mode argument. In calls that
	// open a file, the flags come just before the mode.
	modes := map[uint32]uint32{unix.SYS_FCHMOD: 1, unix.SYS_FCHMODAT: 2, unix.SYS_FCHMODAT2: 2, unix.SYS_MKNODAT: 2}
	opens := map[uint32]uint32{unix.SYS_OPENAT: 3}
	var arch uint32
	switch runtime.GOARCH {
	case "amd64":
		const open, creat, chmod, mknod = 2, 85, 90, 133
		arch, opens[open], modes[creat], modes[chmod], modes[mknod] = unix.AUDIT_ARCH_X86_64, 2, 1, 1, 1
	case "arm64":
		arch = unix.AUDIT_ARCH_AARCH64
	default:
		return errors.New("forbid setuid files: that needs amd64 or arm64")
	}
	const number, architecture, arguments, x32 = 0, 4, 16, 0x40000000
	program := []unix.SockFilter{
		load(architecture), {Code: equal, K: arch, Jt: 1}, fail(unix.ENOSYS),
		load(number), {Code: anyBit, K: x32, Jf: 1}, fail(unix.ENOSYS),
		// Block these calls entirely, because a seccomp filter can't read their modes.
		{Code: equal, K: unix.SYS_OPENAT2, Jt: 1}, {Code: equal, K: unix.SYS_IO_URING_SETUP, Jf: 1}, fail(unix.ENOSYS),
	}
	check := func(mode uint32) []unix.SockFilter {
		return []unix.SockFilter{load(arguments + 8*mode), {Code: anyBit, K: unix.S_ISUID | unix.S_ISGID, Jf: 1}, fail(unix.EPERM), allow()}
	}
	for call, mode := range modes {
		program = append(append(program, unix.SockFilter{Code: equal, K: call, Jf: 4}), check(mode)...)
	}
	for call, mode := range opens {
		const creates = unix.O_CREAT | unix.O_TMPFILE&^unix.O_DIRECTORY // without one of these flags, the mode argument may be garbage
		program = append(program, unix.SockFilter{Code: equal, K: call, Jf: 6}, load(arguments+8*(mode-1)), unix.SockFilter{Code: anyBit, K: creates, Jf: 3})
		program = append(program, check(mode)...)
	}
	if err := install(append(program, allow())); err != 0 {
		return errors.New("forbid setuid files: " + err.Error())
	}
	return nil
}
