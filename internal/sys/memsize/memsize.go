// Package memsize reports the machine's memory and this process's memory limit, and tunes the heap size. It imports nothing of ours.
package memsize

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Usable returns how many bytes this process may use: the machine's memory, or its cgroup's limit if that is lower. It's 0 if both are unknown.
func Usable() int64 { return lower(Machine(), cgroupLimit(os.DirFS("/"))) }

// lower returns the lower of two limits, where 0 means none.
func lower(a, b int64) int64 {
	if a <= 0 || b <= 0 {
		return max(a, b, 0)
	}
	return min(a, b)
}

// cgroupLimit returns the lowest memory limit of this process's cgroup and its ancestors, or 0 if none of them has a limit.
func cgroupLimit(root fs.FS) (limit int64) {
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // only Linux has it
	for line := range strings.Lines(string(groups)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(rest, ":")
		mount, file := "sys/fs/cgroup", "memory.max"
		if slices.Contains(strings.Split(controllers, ","), "memory") {
			mount, file = "sys/fs/cgroup/memory", "memory.limit_in_bytes"
		} else if controllers != "" {
			continue
		}
		// Skip missing folders. In a container without a cgroup namespace, the group's full path doesn't exist, because
		// the container's own group is at the top of the mount.
		for group = path.Clean("/" + group); ; group = path.Dir(group) {
			text, _ := fs.ReadFile(root, path.Join(mount, group, file))
			// Without a limit, v2 says "max", and v1 has a number near 2^63.
			if n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 63); err == nil {
				limit = lower(limit, n)
			}
			if group == "/" {
				break
			}
		}
	}
	return limit
}
