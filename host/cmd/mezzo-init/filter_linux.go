package main

import (
	"errors"
	"math"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/containerizer/initproto"
)

// forbidCalls forbids some system calls to the processes that this thread starts, unless they run as root. With them, a task could
// reach other tasks of the same user:
//
//   - A pid namespace doesn't hide the process at the other end of a Unix socket. pidfd_getfd takes that process's open files, and
//     setns enters its namespaces if it made its own user namespace.
//   - Each user has one keyring on the whole machine. Programs do without it, as on a kernel that has none.
//
// With the plan's NoUserNamespaces, it also forbids making user namespaces. In one, a task can mount, and use up what the machine
// has only once: if it has as many mounts as the kernel allows, the machine's mounts can't reach its namespace, and fail.
func forbidCalls(plan *initproto.Plan) error {
	if !plan.Namespaces || !plan.SwitchUser || plan.Late { // the thread still has the filter then
		return nil
	}
	return installFilter(plan.NoUserNamespaces && plan.Cgroup == "")
}

// forbidRest is for the stage. To start that in a cgroup takes clone3, so forbidCalls had to allow it.
func forbidRest(plan *initproto.Plan) error {
	if !plan.NoUserNamespaces || plan.Cgroup == "" {
		return nil
	}
	return installFilter(true)
}

func installFilter(noUsers bool) error {
	err := install(callFilter(noUsers))
	if err == 0 || err == unix.ENOSYS || err == unix.EINVAL { // a kernel without filters
		return nil
	}
	return errors.New("forbid system calls: " + err.Error())
}

// callNumbers are the numbers of system calls on one architecture.
type callNumbers struct{ setns, addKey, requestKey, keyctl, clone, unshare uint32 }

// callFilter returns the filter's program. Any program can also make the calls of the machine's 32-bit architecture, which have
// other numbers.
func callFilter(noUsers bool) []unix.SockFilter {
	own := refuse(callNumbers{unix.SYS_SETNS, unix.SYS_ADD_KEY, unix.SYS_REQUEST_KEY, unix.SYS_KEYCTL, unix.SYS_CLONE, unix.SYS_UNSHARE}, noUsers)
	var arch uint32
	var short callNumbers
	switch runtime.GOARCH {
	case "amd64":
		arch, short = unix.AUDIT_ARCH_I386, callNumbers{setns: 346, addKey: 286, requestKey: 287, keyctl: 288, clone: 120, unshare: 310}
	case "arm64":
		arch, short = unix.AUDIT_ARCH_ARM, callNumbers{setns: 375, addKey: 309, requestKey: 310, keyctl: 311, clone: 120, unshare: 337}
	default:
		return own
	}
	const archOffset = 4 // in the kernel's struct seccomp_data
	return append([]unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: archOffset},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: arch, Jt: uint8(len(own))}, //nolint:gosec // it's short
	}, append(own, refuse(short, noUsers)...)...)
}

// refuse returns the part of the program for one architecture.
func refuse(n callNumbers, noUsers bool) []unix.SockFilter {
	const x32 = 0x40000000 // set in the numbers of calls from programs for x32
	part := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the call
		{Code: unix.BPF_ALU | unix.BPF_AND | unix.BPF_K, K: ^uint32(x32)},
	}
	for _, call := range []struct {
		number uint32
		answer unix.Errno
	}{
		{unix.SYS_PIDFD_GETFD, unix.EPERM}, // the number is the same on all architectures
		{n.setns, unix.EPERM},
		{n.addKey, unix.ENOSYS}, {n.requestKey, unix.ENOSYS}, {n.keyctl, unix.ENOSYS},
	} {
		part = append(part,
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: call.number, Jf: 1},
			unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(call.answer)})
	}
	if noUsers {
		part = append(part, refuseUserNamespaces(n)...)
	}
	return append(part, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW})
}

// refuseUserNamespaces returns the last instructions of a part. A filter can't read the flags of clone3, so programs have to
// use clone, as they do on older kernels.
func refuseUserNamespaces(n callNumbers) []unix.SockFilter {
	const flagsOffset = 16 // the lower half of the first argument
	return []unix.SockFilter{
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_CLONE3, Jf: 1}, // the same on all architectures
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: n.clone, Jt: 1},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: n.unshare, Jf: 3},
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: flagsOffset},
		{Code: unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K, K: unix.CLONE_NEWUSER, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)},
	}
}

// checkCalls has the kernel check the system calls of this thread, and of the processes that it starts.
func checkCalls(program string) error {
	if program == "" {
		return nil
	}
	const size = int(unsafe.Sizeof(unix.SockFilter{}))
	filters := make([]unix.SockFilter, len(program)/size)
	if len(filters) == 0 || len(filters) > math.MaxUint16 {
		return errors.New("the seccomp profile has a wrong length")
	}
	copy(unsafe.Slice((*byte)(unsafe.Pointer(&filters[0])), len(filters)*size), program)
	if err := install(filters); err != 0 {
		return errors.New("use the seccomp profile: " + err.Error())
	}
	return nil
}

func install(program []unix.SockFilter) unix.Errno {
	filter := unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]} //nolint:gosec // callers check it
	_, _, err := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW, uintptr(unsafe.Pointer(&filter)))
	return err
}
