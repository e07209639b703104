package proc

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// On some kernels, /proc/PID/stat can't be read while the process is replacing its program, and a task can stall that for as long as it
// likes. /proc/PID/status never waits. So we use that to find out whose process it is, before we read anything else.

// lineage holds a process's parent and user.
type lineage struct {
	parent int
	user   int // the saved user ID, which mezzo-init never changes
}

// lineageOf returns the lineage of the process that currently has this ID.
func lineageOf(pid int) (l lineage, err error) {
	fd, err := unix.Open("/proc/"+strconv.Itoa(pid)+"/status", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return l, err
	}
	defer unix.Close(fd) //nolint:errcheck // only read
	var start [512]byte
	n, err := unix.Read(fd, start[:])
	if err != nil {
		return l, err
	}
	_, rest, _ := strings.Cut(string(start[:n]), "\nPPid:") // the kernel escapes line breaks in the name
	var other int
	if _, err := fmt.Sscanf(rest, "%d\nTracerPid: %d\nUid: %d %d %d", &l.parent, &other, &other, &other, &l.user); err != nil {
		return l, fmt.Errorf("read /proc/%d/status: %w", pid, err)
	}
	return l, nil
}

// Tree maps each process ID to the IDs of its children.
func Tree() (map[int][]int, error) {
	all, err := procfs.AllProcs()
	children := map[int][]int{}
	for _, p := range all {
		if l, err := lineageOf(p.PID); err == nil { // otherwise, it has ended
			children[l.parent] = append(children[l.parent], p.PID)
		}
	}
	return children, err
}

// FindChild returns the child of p that has this ID, or nil if there is none. The result has no start time.
func (p *Process) FindChild(pid int) (*Process, error) {
	child, err := holdProcess(pid)
	if err == nil {
		var l lineage
		// While both are running, neither ID can be reused.
		if l, err = lineageOf(pid); err == nil && l.parent == p.PID && !child.Ended() && !p.Ended() {
			return child, nil
		}
		child.Close()
	}
	if err == nil || IsGone(err) {
		return nil, nil //nolint:nilnil // see above
	}
	return nil, fmt.Errorf("look at process %d: %w", pid, err)
}

// runsAsSelf reports whether a process runs as this process's user.
func runsAsSelf(pid int) bool {
	l, err := lineageOf(pid)
	return err == nil && l.user == os.Geteuid()
}

// KillDescendants kills the descendants of p in a Tree. It may miss those that are just starting.
func (p *Process) KillDescendants(children map[int][]int) {
	for _, pid := range children[p.PID] {
		if child, _ := p.FindChild(pid); child != nil {
			child.KillDescendants(children)
			_ = child.Signal(syscall.SIGKILL) // the next round tries again
			child.Close()
		}
	}
}

// TreeHasOpen reports whether p, or one of its descendants in a Tree, has a file open. name is the file's link in /proc/PID/fd.
func (p *Process) TreeHasOpen(children map[int][]int, name string) bool {
	if process, err := procfs.NewProc(p.PID); err == nil {
		if open, _ := process.FileDescriptorTargets(); slices.Contains(open, name) {
			return !p.Ended() // otherwise, the ID may be another process's
		}
	}
	return slices.ContainsFunc(children[p.PID], func(pid int) bool {
		child, _ := p.FindChild(pid)
		if child == nil {
			return false
		}
		defer child.Close()
		return child.TreeHasOpen(children, name)
	})
}
