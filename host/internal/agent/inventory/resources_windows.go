package inventory

import (
	"fmt"
	"math"

	"golang.org/x/sys/windows"
)

// OSVersion returns the version with the build, such as 10.0.20348.
func OSVersion() string {
	v := windows.RtlGetVersion()
	return fmt.Sprintf("%d.%d.%d", v.MajorVersion, v.MinorVersion, v.BuildNumber)
}

// space returns the free and total bytes of a folder's volume, or zeros if they are unknown.
func space(dir string) (free, total uint64) {
	if name, err := windows.UTF16PtrFromString(dir); err == nil {
		_ = windows.GetDiskFreeSpaceEx(name, &free, &total, nil)
	}
	return free, total
}

func freeSpace(dir string) (bytes, inodes uint64, ok bool) {
	free, total := space(dir)
	return free, math.MaxUint64, total > 0
}

// checkWritable returns nil. No check is needed, because Windows takes a failing disk offline, and that stops the agent.
func checkWritable(string) error { return nil }

func totalDisk(dir string) uint64 {
	_, total := space(dir)
	return megabytes(total)
}

func usedShare(dir string) float64 {
	free, total := space(dir)
	return float64(total-free) / float64(max(total, 1))
}
