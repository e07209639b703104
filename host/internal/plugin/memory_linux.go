package plugin

import "github.com/prometheus/procfs"

// residentMemory returns the resident memory of a process in bytes, or 0 if it's unknown.
func residentMemory(pid int) uint64 {
	process, err := procfs.NewProc(pid)
	if err != nil {
		return 0
	}
	stat, err := process.Stat()
	if err != nil {
		return 0
	}
	return uint64(stat.ResidentMemory()) //nolint:gosec // never negative
}
