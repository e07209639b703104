package memsize

import "golang.org/x/sys/unix"

// Machine returns the machine's memory in bytes, or 0 if it is unknown.
func Machine() int64 {
	total, _ := unix.SysctlUint64("hw.memsize")
	return int64(total)
}
