package inventory

import (
	"io/fs"
	"log/slog"
	"strconv"
	"strings"
)

// sharedLimits are the kernel's limits that all tasks share, with the values below which a few tasks can take everything.
var sharedLimits = []struct {
	name  string
	least uint64
}{
	{"kernel.pty.max", 1 << 18}, {"fs.aio-max-nr", 1 << 30}, {"kernel.pid_max", 1 << 20}, {"fs.file-max", 1 << 30},
	{"user.max_pid_namespaces", 1 << 30}, {"user.max_mnt_namespaces", 1 << 30}, {"user.max_ipc_namespaces", 1 << 30},
	{"user.max_uts_namespaces", 1 << 30}, {"user.max_cgroup_namespaces", 1 << 30},
	{"net.ipv4.neigh.default.gc_thresh3", 1 << 17}, {"net.ipv6.neigh.default.gc_thresh3", 1 << 17},
}

// LowLimit is one of those limits that is too low.
type LowLimit struct {
	Name           string
	Value, Minimum uint64
}

// LowLimits returns the limits that are too low. settings is Linux's /proc/sys; other systems have none.
func LowLimits(settings fs.FS) (low []LowLimit) {
	for _, l := range sharedLimits {
		text, _ := fs.ReadFile(settings, strings.ReplaceAll(l.name, ".", "/"))
		if n, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil && n < l.least {
			low = append(low, LowLimit{l.name, n, l.least})
		}
	}
	return low
}

// CoreHandler returns kernel.core_pattern if it sends core dumps to a program or a socket. RLIMIT_CORE doesn't limit those.
func CoreHandler(settings fs.FS) string {
	text, _ := fs.ReadFile(settings, "kernel/core_pattern")
	if pattern := strings.TrimSpace(string(text)); strings.HasPrefix(pattern, "|") || strings.HasPrefix(pattern, "@") {
		return pattern
	}
	return ""
}

// WarnOfLowLimits logs the result of LowLimits.
func WarnOfLowLimits(settings fs.FS, log *slog.Logger) {
	for _, l := range LowLimits(settings) {
		log.Warn("low kernel limit, which a few tasks can use up: raise it with sysctl, as Mezzo's sysctl.d/60-mezzo.conf does",
			"setting", l.Name, "limit", l.Value, "minimum", l.Minimum)
	}
}

// WarnOfCoreHandler logs the result of CoreHandler, if any.
func WarnOfCoreHandler(settings fs.FS, log *slog.Logger) {
	if pattern := CoreHandler(settings); pattern != "" {
		log.Warn("core dumps go to a program outside of the tasks' limits, so a task can fill the disk: set kernel.core_pattern to core",
			"pattern", pattern)
	}
}
