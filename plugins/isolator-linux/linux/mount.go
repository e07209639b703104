//go:build linux

package linux

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initclient"
	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/uncounted"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// mountFlags are the mount options that mount(2) takes as flags. All others are passed to the file system.
var mountFlags = map[string]uint64{
	"bind": unix.MS_BIND, "rbind": unix.MS_BIND | unix.MS_REC, "ro": unix.MS_RDONLY, "rw": 0, "nosuid": unix.MS_NOSUID,
	"nodev": unix.MS_NODEV, "noexec": unix.MS_NOEXEC, "noatime": unix.MS_NOATIME, "relatime": unix.MS_RELATIME,
	"strictatime": unix.MS_STRICTATIME, "sync": unix.MS_SYNCHRONOUS, "defaults": 0,
	"private": unix.MS_PRIVATE, "slave": unix.MS_SLAVE, "shared": unix.MS_SHARED,
	"rprivate": unix.MS_PRIVATE | unix.MS_REC, "rslave": unix.MS_SLAVE | unix.MS_REC, "rshared": unix.MS_SHARED | unix.MS_REC,
}

// hideControl hides the folder of control sockets, so that tasks that run as root can't connect to other containers' sockets. If
// the container has its own root filesystem, no extra mount is needed, because that filesystem is assembled on top of the folder.
func hideControl(p *initproto.Plan, folder string) {
	if p.Root != nil {
		p.Root.At = folder
		return
	}
	if p.Sandboxes != "" { // reuse the mount that hides the sandboxes: it's already in place and read-only
		cover := initproto.Mount{Source: p.Sandboxes, Target: folder, Flags: unix.MS_BIND}
		p.Mounts = slices.Insert(p.Mounts, 0, cover) // mount it first, because isolators' mounts may cover the folder's parents
	}
}

// hideFolders mounts an empty, read-only folder over each of the given folders. To save resources, they all share one
// tmpfs. It's separate from the mount that hides the sandboxes, which must not have volumes mounted on it.
func hideFolders(p *initproto.Plan, folders []string) {
	if len(folders) == 0 {
		return
	}
	const flags = unix.MS_RDONLY | unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC
	covers := []initproto.Mount{{Source: "hidden", Target: folders[0], Type: "tmpfs", Flags: flags, Data: "mode=755"}}
	for _, folder := range folders[1:] {
		covers = append(covers, initproto.Mount{Source: folders[0], Target: folder, Flags: unix.MS_BIND})
	}
	p.Mounts = append(covers, p.Mounts...) // mount these first, because isolators' mounts may cover the folders' parents
}

// hideSockets mounts /dev/null over the given host sockets, so that connections to them are refused.
func hideSockets(p *initproto.Plan, sockets []string) {
	for _, socket := range sockets {
		p.Mounts = slices.Insert(p.Mounts, 0, initproto.Mount{Source: "/dev/null", Target: socket, Flags: unix.MS_BIND})
	}
}

// protectCgroups makes the cgroups v1 memory hierarchy read-only for a container that sees the machine's files. Older
// kernels let any user register for the hierarchy's events, and don't charge anyone for the memory that a registration
// takes. So without this protection, a task could use up the machine's memory.
func protectCgroups(p *initproto.Plan, hierarchy string) {
	if !p.SwitchUser || p.Root != nil {
		return
	}
	if uncounted.HasOpenEvents(hierarchy) {
		const flags = unix.MS_BIND | unix.MS_RDONLY | unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC
		p.Mounts = slices.Insert(p.Mounts, 0, initproto.Mount{Source: hierarchy, Target: hierarchy, Flags: flags})
	}
}

func initMounts(mounts []isolator.Mount) ([]initproto.Mount, error) {
	out := make([]initproto.Mount, 0, len(mounts))
	for _, m := range mounts {
		if !strings.HasPrefix(m.Destination, "/") {
			return nil, fmt.Errorf("the mount's destination %q is not absolute", m.Destination)
		}
		made := initproto.Mount{Source: m.Source, Target: m.Destination, Type: m.Type}
		if m.Type == "bind" {
			made.Type, made.Flags = "", unix.MS_BIND
		}
		var data []string
		for _, option := range m.Options {
			if flag, ok := mountFlags[option]; ok {
				made.Flags |= flag
			} else {
				data = append(data, option)
			}
		}
		made.Data = strings.Join(data, ",")
		out = append(out, made)
	}
	return out, nil
}

// addMounts adds the isolators' mounts and the task's volumes.
func addMounts(l *initclient.Launch) (err error) {
	p, r := l.Plan, l.Request
	if p.Mounts, err = initMounts(r.Plan.Mounts); err != nil {
		return err
	}
	for _, v := range r.Volumes {
		var owner []uint32
		var syncs bool
		owner, v.Mount.Options = jobproto.CutOwner(v.Mount.Options)
		syncs, v.Mount.Options = jobproto.CutSync(v.Mount.Options)
		made, err := initMounts([]isolator.Mount{v.Mount})
		if err != nil {
			return err
		}
		m := made[0]
		m.Owner, m.Sync = owner, syncs
		if m.Unmapped, m.Fill = v.Unmapped, v.Fill; m.Type == initproto.SecretFile {
			m.Source, m.Data, m.Mode = "secret", string(v.Content), v.Mode
		}
		p.Volumes = append(p.Volumes, m)
	}
	return nil
}

var deviceTypes = map[string]uint32{"c": unix.S_IFCHR, "u": unix.S_IFCHR, "b": unix.S_IFBLK, "p": unix.S_IFIFO}

func addRoot(l *initclient.Launch) error {
	r, c := l.Request, &l.Request.Confinement
	if len(r.Plan.RootFS) == 0 {
		return nil
	}
	mounts, err := initMounts(r.Plan.RootFS)
	if err != nil {
		return fmt.Errorf("root filesystem: %w", err)
	}
	if mounts[0].Target != "/" {
		return fmt.Errorf("root filesystem: the first mount is at %s instead of /", mounts[0].Target)
	}
	root := &initproto.Root{
		Mounts: mounts, Sandbox: c.SandboxAt, Dir: c.Cwd, Volumes: c.ImageFolders, Trusted: c.KeepOwners, Privileged: c.Privileged, ReadOnly: c.ReadOnlyRoot,
	}
	for _, d := range r.Plan.Devices {
		path, ok := strings.CutPrefix(filepath.Clean(d.Path), "/dev/")
		kind, known := deviceTypes[d.Type]
		if !ok || !known {
			return fmt.Errorf("the device %s of type %q must be in /dev, and have the type c, b, u or p", d.Path, d.Type)
		}
		root.Devices = append(root.Devices, initproto.Device{
			Path: "/" + path, Mode: kind | cmp.Or(d.FileMode&0o777, 0o666), Number: unix.Mkdev(uint32(d.Major), uint32(d.Minor)), UID: d.UID, GID: d.GID, //nolint:gosec // device numbers
		})
	}
	l.Plan.Root = root
	return nil
}

// addCovers hides what the container must not see. The folder that contains the sandbox is hidden separately, through Plan.Sandboxes.
func addCovers(l *initclient.Launch) error {
	p, c := l.Plan, &l.Request.Confinement
	p.Sandboxes, p.Hidden = c.Sandboxes, c.HiddenInVolumes
	p.Temporary, p.Kept, p.ReadOnlyMachine = c.Temporary, slices.Clone(c.Kept), c.ReadOnlyMachine
	for _, m := range l.Request.Plan.Mounts {
		p.Kept = append(p.Kept, m.Destination)
	}
	var hidden []string
	for _, folder := range c.Hidden {
		if p.Sandboxes == "" && strings.HasPrefix(p.Dir, folder+"/") {
			p.Sandboxes = folder
		}
		if folder != p.Sandboxes && folder != l.ControlFolder() {
			hidden = append(hidden, folder)
		}
	}
	hideControl(p, l.ControlFolder())
	hideFolders(p, hidden)
	hideSockets(p, c.Masked)
	protectCgroups(p, uncounted.Hierarchy)
	return nil
}

// limitCoreDumps turns off core dumps if several teams share the task's user, because they could read each other's dumps. The limit
// is 1, because with any other value, even 0, Linux still pipes dumps to the machine's collector. A task can set its own limit.
func limitCoreDumps(l *initclient.Launch) error {
	var own unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_CORE, &own); err != nil || !l.Plan.ReadOnlyMachine {
		return err
	}
	l.Plan.Rlimits = slices.Insert(l.Plan.Rlimits, 0, initproto.Rlimit{Resource: unix.RLIMIT_CORE, Soft: min(1, own.Max), Hard: own.Max})
	return nil
}
