//go:build linux

package linux

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initclient"
	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// ownNamespaces are the namespaces that every container gets.
const ownNamespaces = unix.CLONE_NEWPID | unix.CLONE_NEWNS | unix.CLONE_NEWIPC | unix.CLONE_NEWUTS

var namespaceFlags = map[isolator.NamespaceType]uintptr{
	isolator.PIDNamespace:     unix.CLONE_NEWPID,
	isolator.MountNamespace:   unix.CLONE_NEWNS,
	isolator.IPCNamespace:     unix.CLONE_NEWIPC,
	isolator.UTSNamespace:     unix.CLONE_NEWUTS,
	isolator.NetworkNamespace: unix.CLONE_NEWNET,
	isolator.CgroupNamespace:  unix.CLONE_NEWCGROUP,
}

// Complete adds namespaces and mounts to a launch's plan; see initclient.System.
func (s *system) Complete(l *initclient.Launch) (err error) {
	p, c := l.Plan, &l.Request.Confinement
	p.Namespaces, p.NoNewPrivs, p.NoUserNamespaces = true, c.NoNewPrivileges, c.NoUserNamespaces
	p.SharedPID, p.SharedIPC, p.ShmSize = c.PIDNamespace == isolator.MachinePID, c.SharedIPC, c.ShmSize
	l.SharedPID = p.SharedPID
	if p.Seccomp, err = s.compile(c.Seccomp); err != nil {
		return err
	}
	for _, step := range []func(*initclient.Launch) error{addMounts, addNamespaces, addRoot, s.addUsers, addCovers, limitCoreDumps, addNesting} {
		if err := step(l); err != nil {
			return err
		}
	}
	return nil
}

// addNamespaces decides which namespaces to create, and which existing ones mezzo-init must join. It returns an error
// if the plan asks to join a PID or mount namespace.
func addNamespaces(l *initclient.Launch) error {
	if l.Flags = ownNamespaces; l.Plan.SharedIPC {
		l.Flags &^= unix.CLONE_NEWIPC
	}
	if l.Plan.SharedPID {
		l.Flags &^= unix.CLONE_NEWPID
	}
	for _, n := range l.Request.Plan.Namespaces {
		switch flag, ok := namespaceFlags[n.Type]; {
		case !ok:
			return fmt.Errorf("this agent doesn't support %s namespaces", n.Type)
		case n.Path == "":
			l.Flags |= flag
		case n.Type == isolator.PIDNamespace || n.Type == isolator.MountNamespace:
			return fmt.Errorf("a container always has its own %s namespace, so it can't join %s", n.Type, n.Path)
		default:
			l.Plan.JoinNamespaces = append(l.Plan.JoinNamespaces, initproto.Namespace{Path: n.Path, Flag: uint64(flag)})
		}
		if n.Type == isolator.NetworkNamespace {
			l.JoinedNetwork = n.Path
		}
	}
	return nil
}

func hasNamespace(l *initclient.Launch, kind isolator.NamespaceType) bool {
	return slices.ContainsFunc(l.Request.Plan.Namespaces, func(n isolator.Namespace) bool { return n.Type == kind })
}

// addNesting decides which namespaces a container shares with its parent, and whether it's a guest. A guest is a nested
// container that has no mezzo-init of its own, and is started by the root container's mezzo-init.
func addNesting(l *initclient.Launch) error {
	p, c := l.Plan, &l.Request.Confinement
	if l.Parent == nil {
		l.Heritage.Hosts = p.OwnProcesses() && p.Root == nil && (p.Idle || p.Capabilities == nil) // others lack the rights to start guests
		return nil
	}
	asked := c.PIDNamespace == isolator.ParentPID
	// A user namespace, input or a terminal requires the container's own mezzo-init, so such a container can't be a guest.
	l.Guest = l.Root().Heritage.Hosts && p.Users == nil && !p.Idle && !p.Stdin && !p.Terminal
	l.Guest = l.Guest && (!c.Apart || asked) // a guest shows up in the root container's /proc, even with its own PID namespace
	possible := l.Guest && l.Parent.Heritage.Hosts && !c.Traces
	if asked && !possible {
		return errors.New("the container can't share its parent's PID namespace: that needs a parent without an image or " +
			"restricted capabilities, and a container without a terminal, input, a user namespace or CAP_SYS_PTRACE. " +
			"If the parent has an image, run both as tasks of a group, or launch a session")
	}
	if l.Heritage.Hosts = asked || possible && c.PIDNamespace == isolator.EitherPID; l.Heritage.Hosts {
		l.Flags &^= unix.CLONE_NEWPID
	}
	var kinds []isolator.NamespaceType
	if !hasNamespace(l, isolator.NetworkNamespace) {
		kinds = append(kinds, isolator.NetworkNamespace)
	}
	if !hasNamespace(l, isolator.UTSNamespace) && p.Hostname == "" {
		kinds = append(kinds, isolator.UTSNamespace)
	}
	if p.SharedIPC {
		mounts, err := openNamespace(l.Parent, isolator.MountNamespace)
		if err != nil {
			return err
		}
		kinds, p.ParentMounts = append(kinds, isolator.IPCNamespace), l.Keep(mounts)
	}
	return joinParent(l.Container, p, kinds...)
}

// Join adds the namespaces of a session's parent to the session's plan; see initclient.System.
func (*system) Join(session *initclient.Container, p *initproto.Plan) error {
	if p.Namespaces = true; p.Users != nil {
		p.Users.Existing = keepUsers(session)
	}
	if parent := session.Parent; p.Path == initproto.ReplaceFiles {
		p.Env = []string{strconv.Itoa(parent.Pid), cmp.Or(parent.Heritage.Inside, parent.Heritage.Sandbox)}
	}
	kinds := []isolator.NamespaceType{isolator.NetworkNamespace, isolator.UTSNamespace, isolator.IPCNamespace, isolator.PIDNamespace}
	if p.Cgroup == "" {
		kinds = append(kinds, isolator.CgroupNamespace)
	}
	return joinParent(session, p, append(kinds, isolator.MountNamespace)...)
}

func joinParent(c *initclient.Container, p *initproto.Plan, kinds ...isolator.NamespaceType) error {
	folder := namespaceFolder(c.Parent)
	for _, kind := range kinds {
		f, err := openIn(folder, c.Parent, kind)
		if err != nil {
			return err
		}
		p.JoinNamespaces = append(p.JoinNamespaces, initproto.Namespace{Path: c.Keep(f), Flag: uint64(namespaceFlags[kind])})
	}
	return nil
}

// namespaceFiles maps a namespace type to its file name in /proc, where that differs from the OCI name.
var namespaceFiles = map[isolator.NamespaceType]string{isolator.NetworkNamespace: "net", isolator.MountNamespace: "mnt"}

// namespaceFolder returns the folder in /proc that shows a container's namespaces.
//
// Normally that's the folder of mezzo-init's first thread, because its other threads can be outside the container. Once a
// guest has started its command, it's the folder of any live thread, because the command's first thread may have exited.
func namespaceFolder(r *initclient.Container) string {
	if r.Guest {
		thread := kernel.ProcFolder(r.Pid)
		if program, err := os.Readlink(thread + "/exe"); err == nil && !strings.Contains(filepath.Base(program), initclient.InitName) {
			return thread
		}
	}
	return fmt.Sprint("/proc/", r.Pid)
}

func openNamespace(c *initclient.Container, kind isolator.NamespaceType) (*os.File, error) {
	return openIn(namespaceFolder(c), c, kind)
}

func openIn(folder string, c *initclient.Container, kind isolator.NamespaceType) (*os.File, error) {
	f, err := proc.OpenUnpolled(folder+"/ns/"+cmp.Or(namespaceFiles[kind], string(kind)), os.O_RDONLY, 0)
	if err == nil && !c.Heritage.Idle { // an idle container has no command that could have created its own namespaces
		err = checkOwner(f)
	}
	switch {
	case !c.Alive(): // the pid may have been reused
		err = fmt.Errorf("container %q has ended", c.ID)
	case err != nil:
		err = fmt.Errorf("open the %s namespace of container %q: %w", kind, c.ID, err)
	default:
		return f, nil
	}
	_ = f.Close() // f was only read, and may be nil
	return nil, err
}

// keepUsers returns a path to the user namespace of a session's parent, or "" if the parent's mezzo-init is too old to keep that
// namespace open. It finds the parent by PID, so call joinParent afterward: that checks that the PID hasn't been reused.
func keepUsers(session *initclient.Container) string {
	folder := fmt.Sprintf("/proc/%d/fd/", session.Parent.Pid)
	all, _ := os.ReadDir(folder)
	for _, fd := range all {
		if to, _ := os.Readlink(folder + fd.Name()); !strings.HasPrefix(to, "user:[") {
			continue
		}
		if f, err := proc.OpenUnpolled(folder+fd.Name(), os.O_RDONLY, 0); err == nil {
			return session.Keep(f)
		}
	}
	return ""
}

// checkOwner returns an error if a namespace is owned by a user namespace that a task created. Entering it would be
// unsafe, because the task controls the mounts there and could use them to mislead setuid programs.
func checkOwner(namespace *os.File) error {
	owner, err := unix.IoctlRetInt(int(namespace.Fd()), unix.NS_GET_USERNS)
	if errors.Is(err, unix.EPERM) { // the owner is an ancestor of our user namespace, so no task created it
		return nil
	}
	if err != nil {
		return err
	}
	defer unix.Close(owner) //nolint:errcheck // owner is only a namespace handle, so a Close error is harmless
	var ours, theirs unix.Stat_t
	if err := errors.Join(unix.Stat("/proc/self/ns/user", &ours), unix.Fstat(owner, &theirs)); err != nil {
		return err
	}
	if ours.Ino != theirs.Ino {
		return errors.New("its command has moved to a namespace of its own making")
	}
	return nil
}

// inMounts calls f on a thread that is in a container's mount namespace.
func inMounts(c *initclient.Container, f func() error) error {
	mounts, err := openNamespace(c, isolator.MountNamespace)
	if err != nil {
		return err
	}
	defer mounts.Close() //nolint:errcheck // the file is only a namespace handle, so a Close error is harmless
	return kernel.OnOwnThread(func() error {
		if err := errors.Join(unix.Unshare(unix.CLONE_FS), unix.Setns(int(mounts.Fd()), unix.CLONE_NEWNS)); err != nil {
			return err
		}
		return f()
	})
}
