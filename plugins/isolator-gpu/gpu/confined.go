//go:build linux

package gpu

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/plugins/internal/bpf"
)

// devicesLimited reports whether one of a container's cgroups limits which devices it can use.
func devicesLimited(cgroups []string) (bool, error) {
	for _, folder := range cgroups {
		list, err := os.ReadFile(filepath.Join(folder, "devices.list")) // version 1
		if err == nil {
			return !strings.HasPrefix(string(list), "a "), nil
		}
		if _, err := os.Stat(filepath.Join(folder, "cgroup.controllers")); err != nil {
			continue
		}
		n, err := devicePrograms(folder) // version 2
		if err != nil || n > 0 {
			return n > 0, err
		}
	}
	return false, nil
}

// devicePrograms returns how many BPF programs decide about the devices of a cgroup of version 2.
func devicePrograms(folder string) (uint32, error) {
	cgroup, err := os.Open(folder)
	if err != nil {
		return 0, err
	}
	defer cgroup.Close()
	query := struct { // BPF_PROG_QUERY of union bpf_attr
		cgroup, kind, flags, attached uint32
		ids                           uint64
		count, _                      uint32
	}{cgroup: uint32(cgroup.Fd()), kind: unix.BPF_CGROUP_DEVICE} //nolint:gosec // file descriptors are small
	if _, err := bpf.Call(unix.BPF_PROG_QUERY, &query); err != nil {
		return 0, fmt.Errorf("look for limits on the devices of cgroup %s: %w", folder, err)
	}
	return query.count, nil
}
