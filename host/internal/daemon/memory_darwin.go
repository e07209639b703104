package daemon

import "golang.org/x/sys/unix"

// totalMemory returns the machine's memory in MB, or 0 if it is unknown.
func totalMemory() uint64 {
	total, _ := unix.SysctlUint64("hw.memsize")
	return megabytes(total)
}
