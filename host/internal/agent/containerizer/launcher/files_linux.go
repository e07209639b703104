package launcher

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// ownFiles returns the mounts that every container with its own root filesystem has.
func (m *merged) ownFiles(sandbox string) []isolator.Mount {
	mounts := []isolator.Mount{{Source: sandbox, Destination: m.sandboxInRoot, Type: "bind", Options: []string{"nosuid", "nodev"}}}
	return slices.Concat(mounts, m.networkFiles(), m.cgroupFiles())
}

// networkFiles returns the mounts of the files that tell a container its name and where to find others. Without a network of its own, it
// gets those of the machine.
func (m *merged) networkFiles() []isolator.Mount {
	var mounts []isolator.Mount
	for _, path := range networkPaths {
		isMount := func(o isolator.Mount) bool { return filepath.Clean(o.Destination) == path }
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || slices.ContainsFunc(m.Mounts, isMount) {
			continue
		}
		mounts = append(mounts, isolator.Mount{Source: path, Destination: path, Type: "bind", Options: []string{"ro", "nosuid", "nodev"}})
	}
	return mounts
}

// cgroupFiles returns the mounts of the container's own cgroups, read-only, where programs look for their limits.
func (m *merged) cgroupFiles() []isolator.Mount {
	const top = "/sys/fs/cgroup"
	protected := []string{"ro", "nosuid", "nodev", "noexec"}
	if unified, err := proc.IsUnified(top); err == nil && unified {
		if m.unified == "" {
			return nil
		}
		return []isolator.Mount{{Source: m.unified, Destination: top, Type: "bind", Options: protected}}
	}
	mounts := []isolator.Mount{{Source: "cgroups", Destination: top, Type: "tmpfs", Options: []string{"mode=755", "size=4k", "nosuid", "nodev", "noexec"}}}
	for _, own := range m.CgroupPaths {
		hierarchy, _, _ := strings.Cut(strings.TrimPrefix(own, top+"/"), "/")
		mounts = append(mounts, isolator.Mount{Source: own, Destination: top + "/" + hierarchy, Type: "bind", Options: protected})
	}
	return mounts
}

var deviceTypes = map[string]uint32{"c": unix.S_IFCHR, "u": unix.S_IFCHR, "b": unix.S_IFBLK, "p": unix.S_IFIFO}

// checkDevices returns an error if an isolator asks for a device that a container with the machine's files doesn't have.
func (m *merged) checkDevices() error {
	for _, d := range m.Devices {
		info, err := os.Stat(d.Path)
		if err == nil {
			s, ok := info.Sys().(*syscall.Stat_t)
			if !ok || s.Mode&unix.S_IFMT != deviceTypes[d.Type] || d.Type != "p" && s.Rdev != unix.Mkdev(uint32(d.Major), uint32(d.Minor)) { //nolint:gosec // device numbers
				err = errors.New("this machine has another file there")
			}
		}
		if err != nil {
			return fmt.Errorf("isolator %q asks for the device %s, %s %d:%d: %w", m.requests[deviceRequest+d.Path].isolator, d.Path, d.Type, d.Major, d.Minor, err)
		}
	}
	return nil
}

// checkShared returns an error if mounts below a path don't appear in other mount namespaces.
func checkShared(path string) error {
	mounts, err := procfs.GetMounts()
	if err != nil {
		return err
	}
	var found *procfs.MountInfo
	for _, m := range mounts {
		if strings.HasPrefix(path+"/", strings.TrimSuffix(m.MountPoint, "/")+"/") && (found == nil || len(m.MountPoint) >= len(found.MountPoint)) {
			found = m
		}
	}
	if found != nil && found.OptionalFields["shared"] == "" {
		return fmt.Errorf("the mount propagation BIDIRECTIONAL needs a shared mount: run mount --make-shared %s", found.MountPoint)
	}
	return nil
}

// runsSetID reports whether the machine would run a setuid program that is at a path or below it.
func runsSetID(path string) bool {
	var fs unix.Statfs_t
	if unix.Statfs(path, &fs) != nil || fs.Flags&unix.ST_NOSUID == 0 {
		return true
	}
	mounts, err := procfs.GetMounts()
	path = strings.NewReplacer(" ", `\040`, "\t", `\011`, "\n", `\012`, `\`, `\134`).Replace(path) // as the kernel lists it
	return err != nil || slices.ContainsFunc(mounts, func(m *procfs.MountInfo) bool {
		_, off := m.Options["nosuid"]
		return !off && m.MountPoint != path && within(m.MountPoint, path)
	})
}

// adaptToSystem checks the devices of a container of the built-in runtime.
func (*Launcher) adaptToSystem(_ *container, m *merged, _ *containerizer.AgentInfo, _ *containerizer.Spec) error {
	if len(m.RootFS) == 0 {
		return m.checkDevices()
	}
	for _, d := range m.Devices {
		if !strings.HasPrefix(filepath.Clean(d.Path), "/dev/") || deviceTypes[d.Type] == 0 {
			return fmt.Errorf("isolator %q asks for the device %s of type %q: it must be in /dev, and have the type c, b, u or p",
				m.requests[deviceRequest+d.Path].isolator, d.Path, d.Type)
		}
	}
	return nil
}
