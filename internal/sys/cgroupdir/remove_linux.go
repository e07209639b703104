package cgroupdir

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// ErrBusy means that a cgroup can't be removed yet.
var ErrBusy = errors.New("its processes haven't ended yet")

// Remove removes a cgroup and its children, and kills their processes. ErrBusy means that some haven't ended yet.
func Remove(name string) error {
	err := syscall.Rmdir(name)
	if err == nil || errors.Is(err, syscall.ENOENT) {
		return nil
	}
	if !errors.Is(err, syscall.EBUSY) && !errors.Is(err, syscall.ENOTEMPTY) {
		return fmt.Errorf("remove cgroup %s: %w", name, err)
	}
	children, err := Children(name)
	if err != nil {
		return err
	}
	for _, child := range children {
		if err := Remove(filepath.Join(name, child)); err != nil && !errors.Is(err, ErrBusy) {
			return err
		}
	}
	if err := Kill(name); err != nil {
		return err
	}
	switch err := syscall.Rmdir(name); {
	case err == nil, errors.Is(err, syscall.ENOENT):
		return nil
	case errors.Is(err, syscall.EBUSY), errors.Is(err, syscall.ENOTEMPTY):
		return fmt.Errorf("remove cgroup %s: %w", name, ErrBusy)
	default:
		return fmt.Errorf("remove cgroup %s: %w", name, err)
	}
}

// Kill kills the processes of one cgroup. It spares this process, which may still have a thread on its way out of the cgroup.
func Kill(name string) error {
	pids, err := Members(name)
	if err != nil {
		return err
	}
	for _, pid := range pids {
		if pid == 1 || pid == os.Getpid() {
			continue
		}
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("kill process %d of cgroup %s: %w", pid, name, err)
		}
	}
	return nil
}

// Removed reports whether an error means that the cgroup is gone. The kernel says ENODEV if the file was opened before the removal.
func Removed(err error) bool { return errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ENODEV) }

// Members returns the processes of one cgroup. It leaves out those of other pid namespaces, which have the pid 0.
func Members(name string) ([]int, error) {
	b, err := os.ReadFile(filepath.Join(name, "cgroup.procs"))
	if Removed(err) {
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

// RemoveEmpty removes a cgroup and its parents, up to the first that isn't empty. It reports whether the cgroup itself is gone.
func RemoveEmpty(below, name string) bool {
	gone := false
	for ; name != "."; name = path.Dir(name) {
		if err := syscall.Rmdir(filepath.Join(below, name)); err != nil && !errors.Is(err, syscall.ENOENT) {
			break
		}
		gone = true
	}
	return gone
}
