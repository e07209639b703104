// Package callfilter forbids the system calls with which a task could harm other tasks. It imports only golang.org/x/sys/unix, and
// little of the standard library, because mezzo-init links it.
package callfilter

import (
	"errors"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Calls is a set of groups of system calls.
type Calls uint8

const (
	// SameUser are the calls that reach other tasks of the same user:
	//
	//   - A pid namespace doesn't hide the process at the other end of a Unix socket. pidfd_getfd takes that process's open files, and
	//     setns enters its namespaces if it made its own user namespace.
	//   - Each user has one keyring on the whole machine. Programs do without it, as on a kernel that has none.
	SameUser Calls = 1 << iota
	// Projects are the calls that let a file's owner get around disk quotas, by moving the file to another project or by keeping a folder's
	// new files out of all projects. A filter can't see which attributes change, so chattr doesn't work at all.
	Projects
	// Subvolumes are the calls that create subvolumes and snapshots on Btrfs. The agent can't delete a sandbox that has some.
	Subvolumes
	// UserNamespaces are the calls that create a user namespace. In one, a task can mount and use up shared limits: if it has as many
	// mounts as the kernel allows, the machine's mounts can't reach its namespace, and fail.
	UserNamespaces
	// Counters is the call that opens performance events. No cgroup counts their buffers: each process can have as much as its
	// RLIMIT_MEMLOCK, which a task can choose.
	Counters
	// Delays are the calls that make others wait when they use a file or folder:
	//
	//   - F_SETDELEG takes a delegation. The agent would wait 45 seconds to delete or move each file that has one.
	//   - F_NOTIFY asks for a signal whenever a folder's files are used. Each read of such a file could trigger millions of signals.
	Delays
	// Keyrings are the calls of SameUser that use keyrings. The others can't reach out of a user namespace.
	Keyrings
)

// Available reports whether the kernel has filters.
func Available() bool {
	_, _, err := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW, 0)
	return err != unix.ENOSYS && err != unix.EINVAL
}

// Forbid forbids calls to this thread and to the processes that it starts. It does nothing on a kernel without filters.
func Forbid(calls Calls) error {
	if err := install(Program(calls)); err != 0 && Available() {
		return errors.New("forbid system calls: " + err.Error())
	}
	return nil
}

func install(program []unix.SockFilter) unix.Errno {
	filter := unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]} //nolint:gosec // it's short
	_, _, err := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW, uintptr(unsafe.Pointer(&filter)))
	return err
}

// numbers are the numbers of system calls on one architecture. Newer calls have the same on all of them.
type numbers struct{ setns, addKey, requestKey, keyctl, clone, unshare, ioctl, otherIoctl, perf, fcntl, otherFcntl uint32 }

// Program returns the filter in BPF. It also covers the system calls of the machine's 32-bit architecture, which have other numbers and
// are available to every process.
func Program(calls Calls) []unix.SockFilter {
	native := numbers{
		unix.SYS_SETNS, unix.SYS_ADD_KEY, unix.SYS_REQUEST_KEY, unix.SYS_KEYCTL, unix.SYS_CLONE, unix.SYS_UNSHARE, unix.SYS_IOCTL, unix.SYS_IOCTL,
		unix.SYS_PERF_EVENT_OPEN, unix.SYS_FCNTL, unix.SYS_FCNTL,
	}
	var arch uint32
	var short numbers
	switch runtime.GOARCH {
	case "amd64":
		native.otherIoctl = 514 // that of x32
		arch, short = unix.AUDIT_ARCH_I386, numbers{setns: 346, addKey: 286, requestKey: 287, keyctl: 288, clone: 120, unshare: 310, ioctl: 54, otherIoctl: 54, perf: 336}
	case "arm64":
		arch, short = unix.AUDIT_ARCH_ARM, numbers{setns: 375, addKey: 309, requestKey: 310, keyctl: 311, clone: 120, unshare: 337, ioctl: 54, otherIoctl: 54, perf: 364}
	default:
		return refuse(native, calls)
	}
	short.fcntl, short.otherFcntl = 55, 221 // on both
	own := refuse(native, calls)
	const archOffset = 4 // in the kernel's struct seccomp_data
	return append([]unix.SockFilter{
		load(archOffset),
		{Code: equal, K: arch, Jt: uint8(len(own))}, //nolint:gosec // it's short
	}, append(own, refuse(short, calls)...)...)
}

// refuse returns the part of the program for one architecture.
func refuse(n numbers, calls Calls) []unix.SockFilter {
	const x32 = 0x40000000 // set in the numbers of calls from programs for x32
	// These are the lower halves of arguments. The kernel ignores the upper ones.
	const number, first, second = 0, 16, 24
	part := []unix.SockFilter{load(number), {Code: unix.BPF_ALU | unix.BPF_AND | unix.BPF_K, K: ^uint32(x32)}}
	always := func(answer unix.Errno, all ...uint32) {
		for _, call := range all {
			part = append(part, unix.SockFilter{Code: equal, K: call, Jf: 1}, fail(answer))
		}
	}
	// when refuses two calls if an argument passes a test with any of the values, and allows them otherwise.
	when := func(call, other, argument uint32, test uint16, values ...uint32) {
		tests := []unix.SockFilter{load(argument)}
		for _, value := range values {
			tests = append(tests, unix.SockFilter{Code: test, K: value, Jf: 1}, fail(unix.EPERM))
		}
		tests = append(tests, allow())
		part = append(part, unix.SockFilter{Code: equal, K: call, Jt: 1}, unix.SockFilter{Code: equal, K: other, Jf: uint8(len(tests))}) //nolint:gosec // it's short
		part = append(part, tests...)
	}
	var requests []uint32 // of ioctl
	if calls&SameUser != 0 {
		always(unix.EPERM, unix.SYS_PIDFD_GETFD, n.setns)
	}
	if calls&(SameUser|Keyrings) != 0 {
		always(unix.ENOSYS, n.addKey, n.requestKey, n.keyctl)
	}
	if calls&Counters != 0 {
		always(unix.EPERM, n.perf)
	}
	if calls&Delays != 0 {
		when(n.fcntl, n.otherFcntl, second, equal, unix.F_SETDELEG, unix.F_NOTIFY)
	}
	if calls&Projects != 0 {
		const setAttributes, setFlags, setFlags32 = 0x401c5820, 0x40086602, 0x40046602 // FS_IOC_FSSETXATTR, FS_IOC_SETFLAGS
		always(unix.ENOSYS, unix.SYS_FILE_SETATTR)
		requests = append(requests, setAttributes, setFlags, setFlags32)
	}
	if calls&Subvolumes != 0 {
		// BTRFS_IOC_SNAP_CREATE and BTRFS_IOC_SUBVOL_CREATE, and their second versions
		requests = append(requests, 0x50009401, 0x5000940e, 0x50009417, 0x50009418)
	}
	when(n.ioctl, n.otherIoctl, second, equal, requests...)
	if calls&UserNamespaces != 0 {
		always(unix.ENOSYS, unix.SYS_CLONE3) // a filter can't read its flags, so programs have to use clone, as on older kernels
		when(n.clone, n.unshare, first, anyBit, unix.CLONE_NEWUSER)
	}
	return append(part, allow())
}

// Codes of conditional jumps.
const (
	equal  = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	anyBit = unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K
)

func load(offset uint32) unix.SockFilter {
	return unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: offset}
}

func fail(answer unix.Errno) unix.SockFilter {
	return unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(answer)}
}

func allow() unix.SockFilter {
	return unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW}
}
