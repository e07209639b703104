//go:build linux && !cgroups2

package cgroup

// The tests expect cgroups of version 1 unless the build tag cgroups2 is set.
const wantUnified = false

var wantLimits = map[string]string{
	"cpu.cfs_period_us": "100000", "cpu.cfs_quota_us": "50000", "memory.limit_in_bytes": "67108864",
	"memory.memsw.limit_in_bytes": "67108864", "pids.max": "32",
}
