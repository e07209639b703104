package daemon

import "golang.org/x/sys/unix"

// totalMemory returns the machine's memory in MB, or 0 if it is unknown.
func totalMemory() uint64 {
	var info unix.Sysinfo_t
	if unix.Sysinfo(&info) != nil {
		return 0
	}
	return megabytes(info.Totalram * uint64(info.Unit))
}
