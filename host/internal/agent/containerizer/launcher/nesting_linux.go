package launcher

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/internal/kernel"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// namespaceFiles are the names in /proc that differ from those of OCI.
var namespaceFiles = map[isolator.NamespaceType]string{isolator.NetworkNamespace: "net", isolator.MountNamespace: "mnt"}

// namespaceFolder returns the folder in /proc that shows a container's namespaces. A guest's process is its command, whose first thread
// may have exited.
//
// It never chooses another thread of mezzo-init, because those can be outside of the container. A guest runs mezzo-init until its
// command has started, and can lose its first thread a moment before the others if it's killed.
func namespaceFolder(r *record) string {
	if r.Guest {
		thread := kernel.ProcFolder(r.Pid)
		if program, err := os.Readlink(thread + "/exe"); err == nil && !strings.Contains(filepath.Base(program), initName) {
			return thread
		}
	}
	return fmt.Sprint("/proc/", r.Pid)
}

// openNamespaces returns namespaces of a running container. Their paths are valid until closeNamespaces is called.
func (m *merged) openNamespaces(c *container, kinds ...isolator.NamespaceType) ([]initproto.Namespace, error) {
	r := c.recorded()
	folder := namespaceFolder(&r)
	var all []initproto.Namespace
	for _, kind := range kinds {
		f, err := openUnpolled(folder+"/ns/"+cmp.Or(namespaceFiles[kind], string(kind)), os.O_RDONLY, 0)
		if err == nil {
			m.namespaces = append(m.namespaces, f)
		}
		if err == nil && !r.Heritage.Idle { // only a command could have made namespaces of its own
			err = checkOwner(f)
		}
		if err != nil {
			return nil, fmt.Errorf("open the %s namespace of container %q: %w", kind, c.id, err)
		}
		all = append(all, initproto.Namespace{Path: fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), f.Fd()), Flag: uint64(namespaceFlags[kind])})
	}
	if !c.alive() { // another process may have the number by now
		return nil, fmt.Errorf("container %q has ended", c.id)
	}
	return all, nil
}

// openUsers returns the path of a running container's user namespace, which its mezzo-init holds. That of an older release doesn't, and
// the path is empty then. Call openNamespaces afterward, which checks that the process was still the container's.
func (m *merged) openUsers(c *container) string {
	folder := fmt.Sprintf("/proc/%d/fd/", c.recorded().Pid)
	all, _ := os.ReadDir(folder)
	for _, fd := range all {
		if to, _ := os.Readlink(folder + fd.Name()); !strings.HasPrefix(to, "user:[") {
			continue
		}
		if f, err := openUnpolled(folder+fd.Name(), os.O_RDONLY, 0); err == nil {
			m.namespaces = append(m.namespaces, f)
			return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), f.Fd())
		}
	}
	return ""
}

// checkOwner returns an error for a namespace that a task has made in a user namespace of its own. Its mounts could mislead setuid
// programs.
func checkOwner(namespace *os.File) error {
	owner, err := unix.IoctlRetInt(int(namespace.Fd()), unix.NS_GET_USERNS)
	if errors.Is(err, unix.EPERM) { // it's above the agent's
		return nil
	}
	if err != nil {
		return err
	}
	defer unix.Close(owner) //nolint:errcheck // it only names the namespace
	var ours, theirs unix.Stat_t
	if err := errors.Join(unix.Stat("/proc/self/ns/user", &ours), unix.Fstat(owner, &theirs)); err != nil {
		return err
	}
	if ours.Ino != theirs.Ino {
		return errors.New("its command has moved to a namespace of its own making")
	}
	return nil
}
