//go:build linux

package oci

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-oci/first"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// The runtime treats a nested container as a separate container, with its own supervising process (its holder). That
// process gets the parent's namespaces from the parent's holder, and then keeps the connection open to learn when the parent ends.

// heritage is what a nested container needs to know about its parent.
type heritage struct {
	Sandbox  string
	UID, GID uint32
	Traces   bool
}

// namespaceFiles lists the namespaces that a holder keeps open, with their names in /proc. Container.namespaces uses the same order.
var namespaceFiles = []struct {
	kind specs.LinuxNamespaceType
	name string
}{{specs.MountNamespace, "mnt"}, {specs.NetworkNamespace, "net"}, {specs.UTSNamespace, "uts"}, {specs.IPCNamespace, "ipc"}, {specs.PIDNamespace, "pid"}}

// parentOf returns the runtime and folder of a nested container's parent. Both are empty if this plugin didn't start the parent.
func (i *Isolator) parentOf(c isolator.Container) (r runtime, folder string, err error) {
	if c.Parent == "" {
		return r, "", nil
	}
	r, folder, err = i.runtimeOf(isolator.Container{ID: c.Parent, Instance: c.Instance})
	if sdk.CodeOf(err) == sdk.NotFound {
		return runtime{}, "", nil
	}
	return r, folder, err
}

// nestedRuntime returns the runtime of a nested container's parent. It fails if the container asks for a different runtime by name.
func (i *Isolator) nestedRuntime(c isolator.Container, name string) (runtime, error) {
	r, folder, err := i.parentOf(c)
	if parent := filepath.Base(r.Root); err == nil && name != "" && (folder == "" || name != parent) {
		err = sdk.Errorf(sdk.FailedPrecondition, "the container needs the runtime %q, but is nested in one that doesn't use it: give all tasks of the group, or their executor, the label %s=%s",
			name, i.config.Label, name)
	}
	return r, err
}

// nest decides which of its parent's namespaces the container joins.
func (c *Container) nest(r isolator.LaunchRequest) {
	has := func(kind isolator.NamespaceType) bool {
		return slices.ContainsFunc(r.Plan.Namespaces, func(n isolator.Namespace) bool { return n.Type == kind })
	}
	for kind, joins := range map[specs.LinuxNamespaceType]bool{
		specs.NetworkNamespace: !has(isolator.NetworkNamespace), specs.UTSNamespace: !has(isolator.UTSNamespace) && r.Plan.Hostname == "",
		specs.IPCNamespace: r.Confinement.SharedIPC, specs.PIDNamespace: r.Confinement.PIDNamespace == isolator.ParentPID,
	} {
		if joins {
			c.Joins = append(c.Joins, kind)
			c.dropNamespace(kind)
		}
	}
}

func (c *Container) dropNamespace(kind specs.LinuxNamespaceType) {
	c.Spec.Linux.Namespaces = slices.DeleteFunc(c.Spec.Linux.Namespaces, func(n specs.LinuxNamespace) bool { return n.Type == kind })
}

// openNamespaces opens the container's namespaces. Call it before the command starts, because the command could switch namespaces.
func (c *Container) openNamespaces() error {
	for _, n := range namespaceFiles {
		f, err := os.Open(fmt.Sprintf("/proc/%d/ns/%s", c.first, n.name))
		if err != nil {
			return fmt.Errorf("open the container's namespaces: %w", err)
		}
		c.namespaces = append(c.namespaces, f)
	}
	return nil
}

// bequeath sends c.Heritage and c's namespaces to the process that supervises a nested container. It returns when that process exits.
func (c *Container) bequeath(nested *first.Conn) {
	if nested.Send(reply{Heritage: &c.Heritage}, c.namespaces...) == nil {
		_, _ = io.Copy(io.Discard, nested)
	}
}

// joinParent adds the parent's namespaces to the bundle. It returns a connection to the process that supervises
// the parent, and the parent's mount namespace. The connection closes when the parent ends.
func (c *Container) joinParent() (parent *call, mounts *os.File, err error) {
	ctx := context.Background()
	if parent, err = send(ctx, c.Parent, request{Nest: true}); err != nil {
		return nil, nil, err
	}
	answer, files, err := parent.answer(ctx, first.MaxMessage)
	if err != nil {
		return nil, nil, err
	}
	if answer.Heritage == nil || len(files) < len(namespaceFiles) {
		return nil, nil, errNoControl
	}
	if c.Root.Parent = *answer.Heritage; c.SharedPID && (answer.Heritage.Traces || c.Heritage.Traces) {
		return nil, nil, errors.New("containers with CAP_SYS_PTRACE can't share a PID namespace")
	}
	c.inherited = files
	for i, n := range namespaceFiles {
		if f, _ := files[i].(*os.File); slices.Contains(c.Joins, n.kind) {
			path := fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), f.Fd())
			c.Spec.Linux.Namespaces = append(c.Spec.Linux.Namespaces, specs.LinuxNamespace{Type: n.kind, Path: path})
		}
	}
	mounts, _ = files[0].(*os.File)
	return parent, mounts, nil
}

// shareMemory makes the container use its parent's /dev/shm. The argument is the parent's mount namespace.
func (c *Container) shareMemory(mounts *os.File) error {
	const shm = "/dev/shm"
	tree := -1
	err := kernel.OnOwnThread(func() (err error) {
		if err = errors.Join(unix.Unshare(unix.CLONE_FS), unix.Setns(int(mounts.Fd()), unix.CLONE_NEWNS)); err == nil {
			tree, err = (&root{Sandbox: c.Sandbox}).open(isolator.Mount{Source: shm})
		}
		return err
	})
	path := filepath.Join(c.Folder, "shm")
	if err == nil {
		err = attach(tree, "/", path, openTarget)
	}
	if err != nil {
		return fmt.Errorf("share the parent's %s: %w", shm, err)
	}
	c.Spec.Mounts = slices.DeleteFunc(c.Spec.Mounts, func(m specs.Mount) bool { return m.Source == shm })
	after := slices.IndexFunc(c.Spec.Mounts, func(m specs.Mount) bool { return m.Destination == "/dev/pts" })
	c.Spec.Mounts = slices.Insert(c.Spec.Mounts, after+1, specs.Mount{Destination: shm, Type: "bind", Source: path, Options: []string{"bind", "nosuid", "nodev", "noexec"}})
	return nil
}

// endWith kills the container when its parent has ended.
func (c *Container) endWith(parent *call) {
	process, _ := os.FindProcess(c.first) // never fails on Linux
	go func() {
		_, _ = io.Copy(io.Discard, parent)
		_ = process.Kill() // it may have ended
	}()
}

// sweep kills all processes in the container's mount namespace. If the PID namespace is shared, they don't die with the first process.
func (c *Container) sweep() {
	mounts, _ := c.namespaces[0].(*os.File)
	own, err := mounts.Stat()
	for found := err == nil; found; time.Sleep(5 * time.Millisecond) {
		found = false
		entries, _ := os.ReadDir("/proc")
		for _, e := range entries {
			pid, _ := strconv.Atoi(e.Name())
			if theirs, err := os.Stat(kernel.ProcFolder(pid) + "/ns/mnt"); pid > 0 && err == nil && os.SameFile(own, theirs) {
				found = syscall.Kill(pid, syscall.SIGKILL) == nil || found
			}
		}
	}
}
