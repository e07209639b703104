package proc

import (
	"errors"

	"golang.org/x/sys/unix"
)

// IsUnified reports whether a folder is in a cgroup v2 hierarchy, as opposed to v1.
func IsUnified(folder string) (bool, error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(folder, &fs); err != nil {
		return false, err
	}
	switch fs.Type {
	case unix.CGROUP2_SUPER_MAGIC:
		return true, nil
	case unix.CGROUP_SUPER_MAGIC:
		return false, nil
	default:
		return false, errors.New("it is not a cgroup's folder")
	}
}
