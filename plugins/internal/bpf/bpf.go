//go:build linux

// Package bpf makes the bpf(2) system call.
package bpf

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// Call runs a bpf(2) command. T only needs the leading fields of the command's struct in union bpf_attr; the rest are passed as zero.
//
// The kernel can write results beyond the size that it's given, as Linux 6.17 to 7.1 do for BPF_PROG_QUERY. So Call passes
// a buffer as large as the whole union. Kernels with a smaller union accept the extra bytes as long as they're zero.
func Call[T any](command int, attributes *T) (uintptr, error) {
	union := struct {
		known T
		_     [256]byte
	}{known: *attributes}
	const tries = 100
	for try := 1; ; try++ {
		result, _, errno := unix.Syscall(unix.SYS_BPF, uintptr(command), uintptr(unsafe.Pointer(&union)), unsafe.Sizeof(union))
		if errno == 0 {
			*attributes = union.known
			return result, nil
		}
		// Retry on EAGAIN, because any signal interrupts the kernel's BPF verifier, and Go's runtime sends signals to its own threads.
		if errno != unix.EAGAIN || try == tries {
			return 0, errno
		}
	}
}
