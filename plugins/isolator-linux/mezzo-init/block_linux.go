package main

import (
	"errors"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// block makes a system call that may block, and lets other goroutines run immediately. mezzo-init runs one goroutine at a time, so with an
// ordinary call they would have to wait 10 to 20 ms for the runtime to notice.
//
//go:uintptrescapes
//go:nosplit
func block(call, a1, a2, a3, a4 uintptr) (int, error) {
	enterBlockingCall()
	result, _, errno := syscall.RawSyscall6(call, a1, a2, a3, a4, 0, 0)
	leaveCall()
	if errno != 0 {
		return -1, errno
	}
	return int(result), nil
}

// The runtime promises to keep these two: https://go.dev/issue/67401.

//go:linkname enterBlockingCall runtime.entersyscallblock
func enterBlockingCall()

//go:linkname leaveCall runtime.exitsyscall
func leaveCall()

// awaitChild waits until any child has ended.
func awaitChild(status *syscall.WaitStatus) (pid int, err error) {
	return block(unix.SYS_WAIT4, ^uintptr(0), uintptr(unsafe.Pointer(status)), 0, 0)
}

// awaitExit waits until a child has ended, but doesn't reap it.
func awaitExit(pid int) {
	for err := error(unix.EINTR); errors.Is(err, unix.EINTR); {
		_, err = block(unix.SYS_WAITID, unix.P_PID, uintptr(pid), 0, unix.WEXITED|unix.WNOWAIT) //nolint:gosec // never negative
	}
}

// accept waits for a connection.
func accept(listener int) (int, error) {
	return block(unix.SYS_ACCEPT4, uintptr(listener), 0, 0, unix.SOCK_CLOEXEC)
}

// roomWaiter returns a function that waits until a descriptor may be ready for writing. The returned function doesn't allocate.
func roomWaiter(fd int) func() {
	room := &unix.PollFd{Fd: int32(fd), Events: unix.POLLOUT} //nolint:gosec // a descriptor
	return func() { _, _ = block(unix.SYS_PPOLL, uintptr(unsafe.Pointer(room)), 1, 0, 0) }
}
