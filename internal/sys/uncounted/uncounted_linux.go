package uncounted

import (
	"strings"

	"golang.org/x/sys/unix"
)

// Folder is a temporary folder of the machine.
type Folder struct {
	Path   string
	NoExec bool
}

// Temporary returns the shared temporary folders that the machine keeps in memory. A task's files there would outlive it. It leaves out small
// folders, and the one that contains the sandbox.
func Temporary(sandbox string) (found []Folder) {
	const harmless = 16 << 20 // such as Debian's /run/lock
	for _, folder := range [...]string{"/tmp", "/var/tmp", "/run/lock"} {
		var fs unix.Statfs_t
		if unix.Statfs(folder, &fs) != nil || fs.Type != unix.TMPFS_MAGIC || strings.HasPrefix(sandbox, folder+"/") {
			continue
		}
		if size := fs.Blocks * uint64(fs.Bsize); size > 0 && size <= harmless { //nolint:gosec // never negative
			continue
		}
		if isOpen(folder) {
			found = append(found, Folder{folder, fs.Flags&unix.MS_NOEXEC != 0})
		}
	}
	return found
}

// HasOpenEvents reports whether every user may register for a hierarchy's events, as on older kernels. Those kernels don't charge anyone
// for the memory that this uses.
func HasOpenEvents(hierarchy string) bool { return isOpen(hierarchy + "/cgroup.event_control") }

func isOpen(path string) bool {
	var s unix.Stat_t
	return unix.Stat(path, &s) == nil && s.Mode&unix.S_IWOTH != 0
}
