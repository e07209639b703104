//go:build linux

package oci

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/capability"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/private"
	"github.com/mezzo-cluster/mezzo/internal/sys/uncounted"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-oci/first"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// newContainer translates a request of the agent into a container for a runtime.
func newContainer(r runtime, folder string, request isolator.LaunchRequest) (*Container, error) {
	s, p, limits := request.Spec, request.Plan, request.Confinement
	c := &Container{
		Runtime: r, Folder: folder, Sandbox: s.Sandbox, Cgroups: p.CgroupPaths, Capabilities: limits.Capabilities, Memo: request.Memo, Hold: request.Hold,
		Heritage:  heritage{Sandbox: s.Sandbox, UID: limits.UID, GID: limits.GID, Traces: limits.Traces},
		SharedPID: limits.PIDNamespace == isolator.MachinePID || limits.PIDNamespace == isolator.ParentPID,
		Root:      rootOf(request),
	}
	if err := c.addCommands(request); err != nil {
		return nil, err
	}
	process, err := processOf(limits, s.Sandbox)
	if err != nil {
		return nil, err
	}
	if c.Command.Rlimits, process.Rlimits, err = splitRlimits(p.Rlimits); err != nil {
		return nil, err
	}
	if len(p.RootFS) == 0 && len(p.Mounts)+len(request.Volumes) > 0 {
		// The runtime would enter the folder as root. A link in a volume above it could lead past closed folders of the machine.
		c.Command.Dir, process.Cwd = process.Cwd, "/"
	}
	c.Spec = specs.Spec{
		Version: "1.0.2", // nothing here needs a newer one, and runtimes reject those that they don't know
		Process: process, Root: &specs.Root{Path: filepath.Join(folder, rootFolder), Readonly: limits.ReadOnlyRoot},
		Hostname: p.Hostname, Hooks: hooksOf(p.Hooks),
		Linux: &specs.Linux{CgroupsPath: "/" + r.Cgroup, RootfsPropagation: "rslave"},
	}
	if c.Spec.Linux.Namespaces, err = namespacesOf(p.Namespaces, limits.SharedIPC); err != nil {
		return nil, err
	}
	if limits.PIDNamespace == isolator.MachinePID {
		c.dropNamespace(specs.PIDNamespace)
	}
	if s.Container.Parent != "" {
		c.nest(request)
	}
	if c.Spec.Linux.Seccomp, err = seccompOf(limits); err != nil {
		return nil, err
	}
	if len(p.RootFS) > 0 {
		c.addDevices(p.Devices)
		if !limits.Privileged {
			c.Spec.Linux.MaskedPaths, c.Spec.Linux.ReadonlyPaths = maskedPaths, readonlyPaths
		}
	} else if limits.UID != 0 {
		c.Root.Others = covers(s.Sandbox, limits)
		for _, socket := range limits.Masked {
			c.Root.Others = append(c.Root.Others, isolator.Mount{Type: "bind", Source: os.DevNull, Destination: socket, Options: []string{"ro"}})
		}
	}
	c.Spec.Mounts = systemMounts(len(p.RootFS) > 0, limits)
	volumes, err := c.addVolumes(request)
	if err != nil {
		return nil, err
	}
	return c, c.addMounts(slices.Concat(p.Mounts, volumes))
}

func rootOf(request isolator.LaunchRequest) root {
	limits := request.Confinement
	return root{
		Mounts: request.Plan.RootFS, Hidden: limits.Hidden, Sandbox: request.Spec.Sandbox, UID: limits.UID, GID: limits.GID,
		Folders: limits.ImageFolders, ReadOnly: limits.ReadOnlyRoot,
		Private: private.Files{Folder: limits.Temporary, Kept: limits.Kept, ReadOnly: limits.ReadOnlyMachine},
	}
}

// maxCommand limits a command and its variables. The plugin and the holder copy them several times, outside of the task's cgroups.
const maxCommand = 256 << 10

// addCommands adds the container's command and those of its checks.
func (c *Container) addCommands(r isolator.LaunchRequest) error {
	s := r.Spec
	c.Command = first.Command{
		Program: first.Program(*cmp.Or(r.Command, &isolator.Command{Path: s.Path, Args: s.Args, Env: s.Env})),
		Input:   s.Input, Size: s.Terminal, Idle: s.Idle, GuessGrace: r.Command == nil, // only agents that know no abilities leave that out
		Groups: append([]uint32{r.Confinement.GID}, r.Confinement.GIDs...), InImage: len(r.Plan.RootFS) > 0,
		Rotation: r.Rotation, Sandbox: cmp.Or(r.Confinement.SandboxAt, s.Sandbox),
	}
	for _, check := range r.Checks {
		c.Checks = append(c.Checks, first.Program(check))
	}
	size := 0
	for _, p := range append([]first.Program{c.Command.Program}, c.Checks...) {
		for _, text := range slices.Concat([]string{p.Path}, p.Args, p.Env) {
			size += len(text) + 1
		}
	}
	if size > maxCommand {
		return sdk.Errorf(sdk.FailedPrecondition, "the command and its variables have %d bytes; with other runtimes, the limit is %d KiB", size, maxCommand>>10)
	}
	return nil
}

// covers returns the mounts that keep a container without an image from using memory beyond its limit.
func covers(sandbox string, limits isolator.Confinement) (all []isolator.Mount) {
	var inMemory []uncounted.Folder
	if limits.Temporary == "" {
		inMemory = uncounted.Temporary(sandbox)
	}
	for _, folder := range inMemory {
		options := []string{"nosuid", "nodev", "mode=1777"}
		if folder.NoExec {
			options = append(options, "noexec")
		}
		all = append(all, isolator.Mount{Source: "tmpfs", Destination: folder.Path, Type: "tmpfs", Options: options})
	}
	if path, err := filepath.EvalSymlinks(uncounted.Hierarchy); err == nil && uncounted.HasOpenEvents(path) {
		all = append(all, isolator.Mount{Source: path, Destination: path, Type: "bind", Options: []string{"ro", "nosuid", "nodev", "noexec"}})
	}
	return all
}

// Paths that tell about the machine or change it, as in the agent's own containers.
var (
	maskedPaths = []string{
		"/proc/acpi", "/proc/asound", "/proc/interrupts", "/proc/kcore", "/proc/keys", "/proc/key-users", "/proc/latency_stats", "/proc/locks",
		"/proc/kmsg", // a runtime's exec reads /etc/passwd as root, and the container can make that a link
		"/proc/sched_debug", "/proc/scsi", "/proc/timer_list", "/proc/timer_stats", "/sys/firmware", "/sys/devices/virtual/powercap",
	}
	readonlyPaths = []string{"/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"}
)

func processOf(limits isolator.Confinement, sandbox string) (*specs.Process, error) {
	p := &specs.Process{
		User: specs.User{UID: limits.UID, GID: limits.GID, AdditionalGids: limits.GIDs},
		Args: []string{firstPath, first.Argument}, Cwd: limits.Cwd, NoNewPrivileges: limits.NoNewPrivileges,
	}
	p.Cwd = cmp.Or(p.Cwd, sandbox)
	if c := limits.Capabilities; c != nil {
		p.Capabilities = &specs.LinuxCapabilities{
			Bounding: c.Bounding, Effective: c.Effective, Inheritable: c.Inheritable, Permitted: c.Permitted, Ambient: c.Ambient,
		}
		return p, nil
	}
	all, err := ownCapabilities()
	if err != nil {
		return nil, err
	}
	p.Capabilities = &specs.LinuxCapabilities{Bounding: all}
	if limits.UID == 0 {
		p.Capabilities.Effective, p.Capabilities.Permitted = all, all
	}
	return p, nil
}

// ownCapabilities returns the capabilities of this process, which runs as root. Nobody can give a container more.
func ownCapabilities() ([]string, error) {
	own, err := capability.NewPid2(0)
	if err == nil {
		err = own.Load()
	}
	if err != nil {
		return nil, fmt.Errorf("read the plugin's capabilities: %w", err)
	}
	var all []string
	for _, c := range capability.ListKnown() {
		if own.Get(capability.PERMITTED, c) {
			all = append(all, "CAP_"+strings.ToUpper(c.String()))
		}
	}
	return all, nil
}

// namespacesOf returns the container's namespaces: those that other isolators want, and new ones.
func namespacesOf(wanted []isolator.Namespace, sharedIPC bool) ([]specs.LinuxNamespace, error) {
	var all []specs.LinuxNamespace
	has := map[isolator.NamespaceType]bool{isolator.IPCNamespace: sharedIPC}
	for _, n := range wanted {
		if n.Path != "" && (n.Type == isolator.PIDNamespace || n.Type == isolator.MountNamespace) || n.Type == isolator.UserNamespace {
			return nil, sdk.Errorf(sdk.FailedPrecondition, "an isolator wants the container in the %s namespace %q, which isn't supported with other runtimes", n.Type, n.Path)
		}
		has[n.Type] = true
		all = append(all, specs.LinuxNamespace{Type: specs.LinuxNamespaceType(n.Type), Path: n.Path})
	}
	for _, t := range []isolator.NamespaceType{isolator.PIDNamespace, isolator.MountNamespace, isolator.IPCNamespace, isolator.UTSNamespace} {
		if !has[t] {
			all = append(all, specs.LinuxNamespace{Type: specs.LinuxNamespaceType(t)})
		}
	}
	return all, nil
}

// calls are system calls with which a user could reach other containers. The agent's own containers can't make them either, unless the
// command runs as root.
var calls = []string{"pidfd_getfd", "setns", "add_key", "request_key", "keyctl"}

func seccompOf(limits isolator.Confinement) (*specs.LinuxSeccomp, error) {
	var profile *specs.LinuxSeccomp
	if limits.Seccomp != "" {
		if err := json.Unmarshal([]byte(limits.Seccomp), &profile); err != nil {
			return nil, sdk.Errorf(sdk.InvalidArgument, "decode the seccomp profile: %w", err)
		}
	}
	if limits.UID == 0 {
		return profile, nil
	}
	if profile == nil {
		profile = &specs.LinuxSeccomp{DefaultAction: specs.ActAllow}
	}
	for i := range profile.Syscalls {
		rule := &profile.Syscalls[i]
		rule.Names = slices.DeleteFunc(rule.Names, func(name string) bool { return slices.Contains(calls, name) })
	}
	profile.Syscalls = slices.DeleteFunc(profile.Syscalls, func(rule specs.LinuxSyscall) bool { return len(rule.Names) == 0 })
	if profile.DefaultAction == specs.ActAllow || profile.DefaultAction == specs.ActLog {
		profile.Syscalls = append(profile.Syscalls, specs.LinuxSyscall{Names: calls, Action: specs.ActErrno})
	}
	if limits.NoUserNamespaces {
		profile.Syscalls = append(profile.Syscalls, withoutUserNamespaces()...)
		// No cgroup counts the buffers of performance events.
		profile.Syscalls = append(profile.Syscalls, specs.LinuxSyscall{Names: []string{"perf_event_open"}, Action: specs.ActErrno})
	}
	return profile, nil
}

// withoutUserNamespaces returns the rules that refuse new user namespaces. A filter can't read the flags of clone3, so programs have
// to use clone, as on older kernels.
func withoutUserNamespaces() []specs.LinuxSyscall {
	flag := specs.LinuxSeccompArg{Op: specs.OpMaskedEqual, Value: unix.CLONE_NEWUSER, ValueTwo: unix.CLONE_NEWUSER}
	return []specs.LinuxSyscall{
		{Names: []string{"clone", "unshare"}, Action: specs.ActErrno, Args: []specs.LinuxSeccompArg{flag}},
		{Names: []string{"clone3"}, Action: specs.ActErrno, ErrnoRet: new(uint(unix.ENOSYS))},
	}
}

func hooksOf(hooks []isolator.Hook) *specs.Hooks {
	if len(hooks) == 0 {
		return nil
	}
	out := &specs.Hooks{}
	for _, h := range hooks {
		hook := specs.Hook{Path: h.Path, Args: h.Args, Env: h.Env}
		if h.Type == isolator.CreateContainer {
			out.CreateContainer = append(out.CreateContainer, hook)
		} else {
			out.StartContainer = append(out.StartContainer, hook)
		}
	}
	return out
}

// addDevices adds device files to the usual ones.
func (c *Container) addDevices(devices []isolator.Device) {
	for _, d := range devices {
		mode := cmp.Or(os.FileMode(d.FileMode), 0o666)
		c.Spec.Linux.Devices = append(c.Spec.Linux.Devices, specs.LinuxDevice{
			Path: d.Path, Type: d.Type, Major: d.Major, Minor: d.Minor, FileMode: &mode, UID: &d.UID, GID: &d.GID,
		})
	}
}

// systemMounts returns the mounts that every container has: new ones if it has its own root filesystem, and otherwise those of the
// machine without what belongs to other containers.
func systemMounts(own bool, limits isolator.Confinement) []specs.Mount {
	proc := specs.Mount{Destination: "/proc", Type: "proc", Source: "proc", Options: []string{"nosuid", "nodev", "noexec"}}
	mounts := []specs.Mount{proc, {Destination: "/dev", Type: "bind", Source: "/dev", Options: []string{"rbind", "rslave"}}}
	if own {
		mounts = []specs.Mount{
			proc,
			{Destination: "/dev", Type: "tmpfs", Source: "dev", Options: []string{"nosuid", "noexec", "strictatime", "mode=755", "size=64k"}},
			{Destination: "/sys", Type: "sysfs", Source: "sysfs", Options: []string{"nosuid", "nodev", "noexec", "ro"}},
		}
		if limits.Privileged {
			mounts[2].Options = proc.Options
		}
	}
	mounts = append(mounts, specs.Mount{
		Destination: "/dev/pts", Type: "devpts", Source: "devpts", Options: []string{"nosuid", "noexec", "newinstance", "ptmxmode=0666", "mode=0620", "gid=5", "max=256"},
	})
	if limits.SharedIPC {
		if own {
			mounts = append(mounts, specs.Mount{Destination: "/dev/shm", Type: "bind", Source: "/dev/shm", Options: []string{"rbind", "nosuid", "nodev", "noexec"}})
		}
		return mounts
	}
	memory := specs.Mount{Destination: "/dev/shm", Type: "tmpfs", Source: "shm", Options: []string{"nosuid", "nodev", "noexec", "mode=1777"}}
	if limits.ShmSize > 0 {
		memory.Options = append(memory.Options, "size="+strconv.FormatUint(limits.ShmSize, 10))
	}
	mounts = append(mounts, memory)
	if !own && exists("/dev/mqueue") {
		mounts = append(mounts, specs.Mount{Destination: "/dev/mqueue", Type: "mqueue", Source: "mqueue", Options: []string{"nosuid", "nodev", "noexec"}})
	}
	return mounts
}

// systemFolders are the folders on which the runtime mounts file systems.
var systemFolders = []string{"/dev", "/proc", "/sys"}

// addMounts adds the mounts of the plan. The holder makes them, except for those in the file systems that the runtime mounts.
func (c *Container) addMounts(mounts []isolator.Mount) error {
	for i, m := range mounts {
		if slices.Contains(m.Options, "shared") || slices.Contains(m.Options, "rshared") {
			return sdk.Errorf(sdk.FailedPrecondition, "mount %s: the mount propagation BIDIRECTIONAL isn't supported with other runtimes", m.Destination)
		}
		path := filepath.Clean(m.Destination)
		if !slices.ContainsFunc(systemFolders, func(top string) bool { return strings.HasPrefix(path+"/", top+"/") }) {
			c.Root.Others = append(c.Root.Others, m)
			continue
		}
		if reason := c.refusal(path); reason != "" {
			return sdk.Errorf(sdk.FailedPrecondition, "mount %s: %s", m.Destination, reason)
		}
		if used := c.usedBelow(path, mounts[i+1:]); used != "" && m.Type != "tmpfs" { // the volume could contain links
			return sdk.Errorf(sdk.FailedPrecondition, "mount %s: with other runtimes, no volume can be above %s", m.Destination, used)
		}
		made := specs.Mount{Destination: path, Type: m.Type, Source: m.Source, Options: m.Options}
		if m.Type == "bind" || m.Type == "overlay" { // runtimes can't mount an overlay with many layers
			applied := func(option string) bool {
				return option == "bind" || option == "rbind" || option == "volatile" || strings.Contains(option, "dir=")
			}
			made.Type, made.Source = "bind", filepath.Join(c.Folder, fmt.Sprint("mount", i))
			made.Options = append([]string{"rbind"}, slices.DeleteFunc(slices.Clone(m.Options), applied)...)
			c.Root.Pinned = append(c.Root.Pinned, isolator.Mount{Source: m.Source, Destination: made.Source, Type: m.Type, Options: m.Options})
		}
		c.Spec.Mounts = append(c.Spec.Mounts, made)
	}
	return nil
}

// refusal returns why the runtime mustn't mount anything at a path in one of the system folders, or "" if it may. The runtime follows links and
// makes missing mount points, as root. Also, usedBelow compares paths as text, so two different paths must never lead to the same place.
func (c *Container) refusal(path string) string {
	in := func(folder string) bool { return strings.HasPrefix(path+"/", folder+"/") }
	sharedShm := slices.ContainsFunc(c.Spec.Mounts, func(m specs.Mount) bool { return m.Source == "/dev/shm" })
	switch {
	case strings.Contains(path, "\x00"): // crun ignores everything after it
		return "the path has a zero byte"
	case len(c.Root.Mounts) == 0 && (filepath.Dir(path) != "/dev" || !existsWithoutLinks(path)):
		return "with other runtimes, this path needs an image"
	case in("/proc"):
		return "nothing can be mounted in /proc"
	case in("/sys") && !in(cgroupTop) && !existsWithoutLinks(path):
		return "with other runtimes, a path in /sys must exist on the machine, and can't lead through a link"
	case path == os.DevNull: // the runtime would open the file as root, and use it for the standard streams
		return "with other runtimes, no volume can replace it"
	case sharedShm && strings.HasPrefix(path, "/dev/shm/"):
		return "with other runtimes, no volume can be inside the machine's /dev/shm"
	}
	return ""
}

// existsWithoutLinks reports whether a path exists on the machine. It follows no link, because following a task's links can take seconds.
func existsWithoutLinks(path string) bool {
	fd, err := unix.Openat2(unix.AT_FDCWD, path, &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_SYMLINKS})
	return err == nil && unix.Close(fd) == nil
}

// usedBelow returns a path below a folder at which the runtime is going to make or mount something, or "" if there is none.
func (c *Container) usedBelow(folder string, later []isolator.Mount) string {
	used := append([]string{"/dev/null"}, c.Spec.Linux.MaskedPaths...)
	for _, d := range c.Spec.Linux.Devices {
		used = append(used, d.Path)
	}
	for _, m := range later {
		used = append(used, m.Destination)
	}
	for _, path := range used {
		if strings.HasPrefix(filepath.Clean(path), folder+"/") {
			return path
		}
	}
	return ""
}
