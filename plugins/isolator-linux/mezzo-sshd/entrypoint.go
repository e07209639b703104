//go:build linux

package main

import (
	"cmp"
	"os"
	"os/exec"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// becomeEntrypoint replaces this program with an image's entrypoint, in which listen(2) fails. Nobody can tell in advance whether an
// entrypoint is a server. This way, a server ends by itself, and teammates never reach its port.
func becomeEntrypoint(args []string) error {
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_LISTEN, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	path, err := exec.LookPath(args[0])
	runtime.LockOSThread() // the filter is for this thread
	if err = cmp.Or(err, unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)); err != nil {
		return err
	}
	program := &unix.SockFprog{Len: 4, Filter: &filter[0]}
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(program))) //nolint:gosec // its ABI
	if errno != 0 {
		return errno
	}
	return unix.Exec(path, args, os.Environ())
}
