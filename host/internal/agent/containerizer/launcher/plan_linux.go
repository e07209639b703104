package launcher

import (
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/internal/uncounted"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// ownNamespaces are the namespaces that every container gets.
const ownNamespaces = unix.CLONE_NEWPID | unix.CLONE_NEWNS | unix.CLONE_NEWIPC | unix.CLONE_NEWUTS

// shareMemory lets a guest use its host's memory until it executes its command.
const shareMemory = unix.CLONE_VM

var namespaceFlags = map[isolator.NamespaceType]uintptr{
	isolator.PIDNamespace:     unix.CLONE_NEWPID,
	isolator.MountNamespace:   unix.CLONE_NEWNS,
	isolator.IPCNamespace:     unix.CLONE_NEWIPC,
	isolator.UTSNamespace:     unix.CLONE_NEWUTS,
	isolator.NetworkNamespace: unix.CLONE_NEWNET,
	isolator.CgroupNamespace:  unix.CLONE_NEWCGROUP,
}

// cloneFlags returns the new namespaces for mezzo-init, or 0 if this agent makes none (own is false).
func (m *merged) cloneFlags(own bool) uintptr {
	if !own {
		return 0
	}
	flags := uintptr(ownNamespaces)
	if m.sharedIPC {
		flags &^= unix.CLONE_NEWIPC
	}
	if m.sharedPID {
		flags &^= unix.CLONE_NEWPID
	}
	for _, n := range m.Namespaces {
		if n.Path == "" {
			flags |= namespaceFlags[n.Type]
		}
	}
	return flags
}

// initNamespaces returns the existing namespaces that mezzo-init has to join. Containers always have their own pid and
// mount namespaces, so those can't be joined.
func initNamespaces(namespaces []isolator.Namespace, own bool) ([]initproto.Namespace, error) {
	var out []initproto.Namespace
	for _, n := range namespaces {
		flag, ok := namespaceFlags[n.Type]
		switch {
		case !ok:
			return nil, fmt.Errorf("this agent doesn't support %s namespaces", n.Type)
		case !own:
			return nil, fmt.Errorf("a %s namespace needs an agent with namespaces: Linux, as root", n.Type)
		case n.Path == "":
		case n.Type == isolator.PIDNamespace || n.Type == isolator.MountNamespace:
			return nil, fmt.Errorf("a container always has its own %s namespace, so it can't join %s", n.Type, n.Path)
		default:
			out = append(out, initproto.Namespace{Path: n.Path, Flag: uint64(flag)})
		}
	}
	return out, nil
}

// mountFlags are the mount options that mount(2) takes as flags. All others are passed to the file system.
var mountFlags = map[string]uint64{
	"bind": unix.MS_BIND, "rbind": unix.MS_BIND | unix.MS_REC, "ro": unix.MS_RDONLY, "rw": 0, "nosuid": unix.MS_NOSUID,
	"nodev": unix.MS_NODEV, "noexec": unix.MS_NOEXEC, "noatime": unix.MS_NOATIME, "relatime": unix.MS_RELATIME,
	"strictatime": unix.MS_STRICTATIME, "sync": unix.MS_SYNCHRONOUS, "defaults": 0,
	"private": unix.MS_PRIVATE, "slave": unix.MS_SLAVE, "shared": unix.MS_SHARED,
	"rprivate": unix.MS_PRIVATE | unix.MS_REC, "rslave": unix.MS_SLAVE | unix.MS_REC, "rshared": unix.MS_SHARED | unix.MS_REC,
}

// hideControl covers the folder of the control sockets in the container. Otherwise, tasks that run as root could connect to the
// sockets of other containers. A root filesystem of the container's own is put together there, because nobody needs the folder.
func hideControl(p *initproto.Plan, folder string) {
	if p.Root != nil {
		p.Root.At = folder
		return
	}
	if p.Sandboxes != "" { // which has been covered by then, and can't be written to
		cover := initproto.Mount{Source: p.Sandboxes, Target: folder, Flags: unix.MS_BIND}
		p.Mounts = slices.Insert(p.Mounts, 0, cover) // isolators may cover the folder's parents
	}
}

// hideFolders covers folders of the machine with an empty one that can't be written to. They share a file system, which is cheaper. It can't
// be the cover of the sandboxes: no volume may be mounted on that.
func hideFolders(p *initproto.Plan, folders []string) {
	if !p.Namespaces || len(folders) == 0 {
		return
	}
	const flags = unix.MS_RDONLY | unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC
	covers := []initproto.Mount{{Source: "hidden", Target: folders[0], Type: "tmpfs", Flags: flags, Data: "mode=755"}}
	for _, folder := range folders[1:] {
		covers = append(covers, initproto.Mount{Source: folders[0], Target: folder, Flags: unix.MS_BIND})
	}
	p.Mounts = append(covers, p.Mounts...) // isolators may cover the folders' parents
}

// hideSockets covers sockets of the machine with /dev/null, which refuses connections.
func hideSockets(p *initproto.Plan, sockets []string) {
	if !p.Namespaces {
		return
	}
	for _, socket := range sockets {
		p.Mounts = slices.Insert(p.Mounts, 0, initproto.Mount{Source: "/dev/null", Target: socket, Flags: unix.MS_BIND})
	}
}

// protectCgroups makes the cgroups v1 memory hierarchy read-only for a container that sees the machine's files. It only does so if any user
// can register for the hierarchy's events, as on older kernels. Those kernels don't charge anyone for a registration, so a task could use
// up the machine's memory.
func protectCgroups(p *initproto.Plan, hierarchy string) {
	if !p.Namespaces || !p.SwitchUser || p.Root != nil {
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
