package doctor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/inventory"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/encoding/shell"
)

// kernelNeeds lists the minimum Linux version for each feature, oldest first.
var kernelNeeds = []struct {
	version []int
	feature string
}{
	{[]int{5, 4}, "containers"},
	{[]int{5, 12}, "images and volumes"},
}

func (m machine) checkKernel(userNamespaces bool) (found []Finding) {
	release := m.read("/proc/sys/kernel/osrelease")
	version := make([]int, 2)
	_, _ = fmt.Sscanf(release, "%d.%d", &version[0], &version[1]) // an unknown version counts as old
	upgrade := m.newerKernel()
	for _, need := range kernelNeeds {
		if slices.Compare(version, need.version) < 0 {
			found = append(found, Finding{State: Error, Fix: upgrade, Detail: fmt.Sprintf(
				"Linux %s is too old for %s: they need %d.%d, which may take a newer distribution", release, need.feature, need.version[0], need.version[1])})
			break
		}
	}
	for _, kind := range []string{"mnt", "pid", "ipc", "uts", "net"} {
		if !m.has("/proc/self/ns/" + kind) {
			found = append(found, failure(upgrade, "the kernel was built without %s namespaces", kind))
		}
	}
	if !strings.Contains(m.read("/proc/self/status"), "\nSeccomp:") {
		found = append(found, warning(upgrade, "the kernel was built without seccomp, so tasks can make any system call"))
	}
	if userNamespaces && m.read("/proc/sys/user/max_user_namespaces") == "0" {
		found = append(found, failure(sysctl("user.max_user_namespaces=63000"), "user namespaces are turned off, so teams can't run images"))
	}
	return orOK(found, "Linux %s", release)
}

// sysctl returns a shell command that changes kernel settings persistently.
func sysctl(settings ...string) string {
	const file = "/etc/sysctl.d/90-mezzo.conf"
	return fmt.Sprintf(`printf '%%s\n' %s >>%s && sysctl -p %[2]s`, strings.Join(settings, " "), file)
}

func (m machine) checkSysctls() (found []Finding) {
	settings := os.DirFS(m.path("/proc/sys"))
	var names, changes []string
	for _, l := range inventory.LowLimits(settings) {
		names, changes = append(names, l.Name), append(changes, fmt.Sprintf("%s=%d", l.Name, l.Minimum))
	}
	if len(names) > 0 {
		found = append(found, warning(sysctl(changes...), "a few tasks can use up these limits, which all share: %s", strings.Join(names, ", ")))
	}
	if handler := inventory.CoreHandler(settings); handler != "" {
		found = append(found, warning(sysctl("kernel.core_pattern=core"), "core dumps go to %q, outside of the tasks' disk limits", handler))
	}
	return orOK(found, "the limits that tasks share are high enough")
}

type cgroupSettings struct {
	Hierarchy string `json:"hierarchy"`
}

func (m machine) checkCgroups(c *cgroupSettings) (found []Finding) {
	if c == nil {
		return []Finding{warning("", `tasks have no limits: add plugin "isolator" "cgroups" {} to the configuration, and run mezzo plugin lock`)}
	}
	if m.has(c.Hierarchy + "/cgroup.controllers") {
		available := strings.Fields(m.read(c.Hierarchy + "/cgroup.controllers"))
		for _, name := range []string{"cpu", "memory", "pids"} {
			if !slices.Contains(available, name) {
				found = append(found, failure("cat /proc/cmdline /proc/cgroups",
					"%s has no %s controller: boot with cgroup_enable=%[2]s and without cgroup_disable, or delegate it to this container", c.Hierarchy, name))
			}
		}
		return orOK(append(found, m.checkWritable(c.Hierarchy)...), "version 2 at %s", c.Hierarchy)
	}
	needed := []string{"cpu", "cpuacct", "memory", "pids"}
	var missing []string
	for _, name := range needed {
		at := filepath.Join(c.Hierarchy, name)
		if m.has(at + "/cgroup.procs") {
			found = append(found, m.checkWritable(at)...)
			continue
		}
		missing = append(missing, name)
		fix := fmt.Sprintf("mkdir -p %s && mount -t cgroup -o %s cgroup %[1]s", shell.Word(at), name)
		found = append(found, failure(fix, "the %s controller isn't mounted at %s", name, at))
	}
	if len(missing) == len(needed) {
		return []Finding{failure("mount -t cgroup2 cgroup2 "+shell.Word(c.Hierarchy), "no cgroups are mounted at %s", c.Hierarchy)}
	}
	return orOK(found, "version 1 at %s", c.Hierarchy)
}

func (m machine) checkWritable(folder string) []Finding {
	if errors.Is(unix.Access(m.path(folder), unix.W_OK), unix.EROFS) {
		return []Finding{failure(remount("rw", folder), "%s is read-only", folder)}
	}
	return nil
}

// remount returns a shell command that remounts a folder's file system with the given mount option.
func remount(option, folder string) string {
	return fmt.Sprintf(`mount -o remount,%s "$(findmnt -no TARGET -T %s | tail -n 1)"`, option, shell.Word(folder))
}

// checkOverlay checks that overlay mounts work in workDir. If that folder doesn't exist yet, it checks the nearest parent instead.
func (m machine) checkOverlay(ctx context.Context, workDir, backend string) []Finding {
	folder := workDir
	for !m.has(folder) {
		folder = filepath.Dir(folder)
	}
	found := m.checkWritable(folder)
	if len(found) > 0 {
		return found
	}
	var mount unix.Statfs_t
	if unix.Statfs(m.path(folder), &mount) == nil && mount.Flags&unix.ST_NOEXEC != 0 {
		found = append(found, failure(remount("exec", folder), "%s is mounted with noexec, so programs in images and sandboxes can't run", folder))
	}
	if backend == "copy" {
		return orOK(found, "not needed: containers get copies of their images")
	}
	if err := tryOverlay(ctx, m.path(folder), "overlay"); err != nil {
		f := warning("findmnt -T "+shell.Word(folder), "overlays don't work in %s (%v): put work_dir on ext4 or XFS", folder, err)
		if strings.Contains(err.Error(), "mount an overlay: "+unix.ENODEV.Error()) {
			f = warning("modprobe overlay", "the kernel has no overlayfs")
		} else if _, tried := errors.AsType[overlayError](err); !tried {
			return append(found, failure("", "can't try an overlay: %v", err))
		}
		if backend == "overlay" {
			f.State = Error
		} else {
			f.Detail += "; until then, each container gets a copy of its image"
		}
		return append(found, f)
	}
	return orOK(append(found, m.checkMappedOverlay(ctx, folder, backend)...), "works in %s", folder)
}

// checkMappedOverlay tries an ID-mapped overlay. Teams' containers need one for their images, because they run in user namespaces.
func (m machine) checkMappedOverlay(ctx context.Context, folder, backend string) []Finding {
	err := tryOverlay(ctx, m.path(folder), "mapped-overlay")
	switch {
	case err == nil:
		return nil
	case strings.Contains(err.Error(), "ID-mapped mount"):
		return []Finding{warning("findmnt -T "+shell.Word(folder),
			"teams can't run images in user namespaces (%v): put work_dir on ext4, XFS or Btrfs", err)}
	case !strings.Contains(err.Error(), "no overlays for user namespaces"):
		return []Finding{warning("", "teams can't run images in user namespaces: %v", err)}
	case backend == "overlay":
		return []Finding{failure(m.newerKernel(), `%v, so teams can't run images: remove backend = "overlay", or get a newer kernel`, err)}
	}
	return []Finding{warning(m.newerKernel(), "%v; each container of a team gets a copy of its image, which takes time and disk space", err)}
}

// newerKernel returns the command that installs the newest kernel that the distribution has.
func (m machine) newerKernel() string {
	switch {
	case slices.Contains(strings.Fields(m.read("/etc/os-release")), "ID=ubuntu"): // a plain upgrade keeps the release's original kernel series
		return `apt-get update && apt-get install "linux-generic-hwe-$(lsb_release -rs)" && reboot`
	case m.has("/etc/debian_version"):
		return "apt-get update && apt-get full-upgrade && reboot"
	}
	return "dnf upgrade kernel && reboot"
}

type overlayError struct{ error }

// tryOverlay has mezzo-fetch mount an overlay in a folder, as the image store does. kind is "overlay" or "mapped-overlay".
func tryOverlay(ctx context.Context, folder, kind string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	_, err = exec.CommandContext(ctx, config.Program(filepath.Dir(self), "mezzo-fetch"), folder, kind).Output() //nolint:gosec // our own program
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && len(exit.Stderr) > 0 {
		return overlayError{errors.New(strings.TrimSpace(string(exit.Stderr)))}
	}
	return err
}
