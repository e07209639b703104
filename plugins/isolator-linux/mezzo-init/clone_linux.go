//go:build !amd64

package main

import "syscall"

// sharesMemory says that cloneAndRun doesn't work with CLONE_VM.
const sharesMemory = false

// cloneAndRun calls clone or clone3, and runs the script in the child. It returns the child's ID, or a negated error number.
//
//go:nosplit
//go:norace
func cloneAndRun(call, first, second uintptr, s *script) int {
	pid, _, errno := syscall.RawSyscall6(call, first, second, 0, 0, 0, 0)
	if errno != 0 {
		return -int(errno)
	}
	if pid == 0 {
		s.run()
	}
	return int(pid)
}
