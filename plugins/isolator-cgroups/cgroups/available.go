//go:build linux

package cgroups

import (
	"strconv"
	"strings"
)

// availableMemory returns how many bytes the kernel can give to programs without swapping. The argument is the path of /proc.
func availableMemory(proc string) int64 {
	return meminfoIn(proc, "MemAvailable") + reclaimableARC(read(proc, "spl/kstat/zfs/arcstats"))
}

// reclaimableARC returns how many bytes ZFS's cache, the ARC, can give back. MemAvailable leaves that cache out, although it often
// holds half of the memory. The ARC never shrinks below c_min, and can't evict what is in use or waits to be written.
func reclaimableARC(arcstats string) int64 {
	stats := map[string]int64{}
	for line := range strings.Lines(arcstats) {
		if fields := strings.Fields(line); len(fields) == 3 { // name, type and value
			stats[fields[0]], _ = strconv.ParseInt(fields[2], 10, 64)
		}
	}
	evictable := stats["mru_evictable_data"] + stats["mru_evictable_metadata"] +
		stats["mfu_evictable_data"] + stats["mfu_evictable_metadata"]
	return max(min(evictable, stats["size"]-stats["c_min"]), 0)
}
