//go:build linux

package cgroups

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/mezzo-cluster/mezzo/internal/sys/cgroupdir"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// group names a container's cgroups: root/instance/account/id in the hierarchy that counts memory, and root/instance/id in the others.
// Containers without a tenant, and those of earlier releases, have no account. Without an ID, it names the account's own cgroup.
type group struct{ root, instance, account, id string }

func (g group) path() string   { return path.Join(g.root, g.instance, g.id) }
func (g group) nested() string { return path.Join(g.root, g.instance, g.account, g.id) }
func (g group) parent() string { return path.Join(g.root, g.instance) }

// newGroup returns the name of a container's cgroups. It rejects IDs that would point elsewhere.
func newGroup(root string, c isolator.Container) (group, error) {
	for _, name := range []string{c.ID, c.Instance} {
		if name == "" || name == "." || name == ".." || strings.ContainsAny(name, "/\x00") || isAccount(name) {
			return group{}, sdk.Errorf(sdk.InvalidArgument, "%q can't be the name of a cgroup", name)
		}
	}
	return group{root: root, instance: c.Instance, id: c.ID}, nil
}

// makeFolder creates a cgroup and its parents, unless it exists.
func makeFolder(name string) error {
	if err := cgroupdir.Make(name); !errors.Is(err, os.ErrExist) {
		return err
	}
	return nil
}

// removeFolder removes a cgroup and its children, and kills their processes. errBusy means that some haven't ended yet.
func removeFolder(name string) error {
	err := syscall.Rmdir(name)
	if err == nil || errors.Is(err, syscall.ENOENT) {
		return nil
	}
	if !errors.Is(err, syscall.EBUSY) && !errors.Is(err, syscall.ENOTEMPTY) {
		return fmt.Errorf("remove cgroup %s: %w", name, err)
	}
	entries, err := os.ReadDir(name)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		if e.IsDir() {
			if err := removeFolder(filepath.Join(name, e.Name())); err != nil && !errors.Is(err, errBusy) {
				return err
			}
		}
	}
	if err := killMembers(name); err != nil {
		return err
	}
	switch err := syscall.Rmdir(name); {
	case err == nil, errors.Is(err, syscall.ENOENT):
		return nil
	case errors.Is(err, syscall.EBUSY), errors.Is(err, syscall.ENOTEMPTY):
		return fmt.Errorf("remove cgroup %s: %w", name, errBusy)
	default:
		return fmt.Errorf("remove cgroup %s: %w", name, err)
	}
}

var errBusy = errors.New("its processes haven't ended yet")

// killMembers kills the processes of one cgroup.
func killMembers(name string) error {
	pids, err := members(name)
	if err != nil {
		return err
	}
	for _, pid := range pids {
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("kill process %d of cgroup %s: %w", pid, name, err)
		}
	}
	return nil
}

// removed reports whether an error means that the cgroup is gone. The kernel says ENODEV if the file was opened before the removal.
func removed(err error) bool { return errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ENODEV) }

// members returns the processes of one cgroup. It leaves out those of other pid namespaces, which have the pid 0.
func members(name string) ([]int, error) {
	b, err := os.ReadFile(filepath.Join(name, "cgroup.procs"))
	if removed(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var pids []int
	for _, f := range strings.Fields(string(b)) {
		if pid, err := strconv.Atoi(f); err == nil && pid > 0 {
			pids = append(pids, pid)
		}
	}
	return pids, nil
}

// removeEmpty removes a cgroup and its parents, up to the first that isn't empty. It reports whether the cgroup itself is gone.
func removeEmpty(below, name string) bool {
	gone := false
	for ; name != "."; name = path.Dir(name) {
		if err := syscall.Rmdir(filepath.Join(below, name)); err != nil && !errors.Is(err, syscall.ENOENT) {
			break
		}
		gone = true
	}
	return gone
}
