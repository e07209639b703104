//go:build linux

package gpu

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
)

// errKept means that a GPU was passed on by the task that had it.
var errKept = errors.New("a process has kept it open")

// evict kills the processes of other containers that use a GPU. Limits on devices only keep a task from opening one, but it can get an
// open one from another task, and keep it when that has ended. With search, it also kills those that only have the GPU open.
//
// It returns an error if no container has the GPU, but a process still uses it. Outside of containers, only processes that
// compute count: a desktop draws with every GPU.
func (i *Isolator) evict(uuid string, search bool) (busy error) {
	users := i.driver.Users(uuid)
	deadline := time.Now().Add(thoroughSearch)
	for _, pid := range users.all() {
		intruder, free, err := i.inspect(uuid, pid, deadline)
		switch {
		case err == nil && free && (intruder || slices.Contains(users.Computing, pid)):
			busy = fmt.Errorf("no task has it, but process %d uses it", pid)
		case err != nil && slices.Contains(i.driver.Users(uuid).all(), pid): // so it hasn't ended just now
			// The driver names the process that started to use the GPU, whoever has the descriptor now.
			if search = true; free {
				busy = fmt.Errorf("no task has it, but %w: the driver still lists process %d, which has ended or hides its descriptor", errKept, pid)
			}
		}
	}
	if !search {
		return busy
	}
	holders := i.holders(uuid, time.Now())
	deadline = time.Now().Add(thoroughSearch)
	for _, pid := range holders {
		if intruder, free, _ := i.inspect(uuid, pid, deadline); intruder && free {
			busy = fmt.Errorf("no task has it, but %w: %d", errKept, pid)
		}
	}
	return busy
}

func (u Users) all() []int { return slices.Concat(u.Computing, u.Drawing) }

// inspect kills a process if its container wasn't given a GPU, and reports whether the GPU is free. An error means that it has ended.
//
// A process that doesn't have the GPU open counts as ended, too. A task can keep the driver listing an old ID until the kernel gives that
// ID to another tenant's process. The deadline is for hasOpen.
func (i *Isolator) inspect(uuid string, pid int, deadline time.Time) (intruder, free bool, err error) {
	process, _ := os.FindProcess(pid) // first, so that the signal can't hit a later process with this ID; it never fails on Linux
	defer process.Release()           //nolint:errcheck // it only closes a descriptor
	names, err := i.ledger.placeOf(pid)
	container, free := i.ledger.judge(uuid, names)
	if container != "" {
		if !hasOpen(kernel.ProcFolder(pid), i.ledger.ownDevices(uuid), deadline) {
			return true, free, os.ErrProcessDone
		}
		i.log.Warn("killing a process that uses a GPU that its container wasn't given", "gpu", uuid, "container", container, "pid", pid)
		_ = process.Kill() // it may have ended
	}
	return container != "", free, err
}

// cgroupNames takes a process's folder in /proc, and returns the names in its cgroup paths. isolator-cgroups names a cgroup after its container.
func cgroupNames(process string) ([]string, error) {
	cgroups, err := os.ReadFile(process + "/cgroup")
	return strings.FieldsFunc(string(cgroups), func(r rune) bool { return r == '/' || r == '\n' }), err
}

// placeOf is like cgroupNames, but if the process seems to be in no container, it returns the names of the closest ancestor that is in one.
// With cgroups version 1, a process appears in the top cgroups once its first thread begins to exit, although its other threads keep running.
//
// kernel.ProcFolder can't replace this: a process that keeps starting and ending threads can make it choose one that is exiting, and would
// then pass for a program outside of containers. holders uses kernel.ProcFolder anyway, because only a running thread shows the descriptors.
func (l *ledger) placeOf(pid int) ([]string, error) {
	names, err := cgroupNames(fmt.Sprint("/proc/", pid))
	for err == nil && pid > 1 && !l.knowsAny(names) {
		pid = parentOf(pid)
		names, _ = cgroupNames(fmt.Sprint("/proc/", pid)) // if the parent has just ended, the next check finds the new parent
	}
	return names, err
}

// parentOf returns the ID of a process's parent, or 0. It avoids /proc/PID/stat, because on some kernels a task can block reads of that file.
func parentOf(pid int) (parent int) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // it may have ended
	_, after, _ := strings.Cut(string(status), "\nPPid:\t")
	_, _ = fmt.Sscan(after, &parent)
	return parent
}

// knowsAny reports whether any of the names belongs to a known container.
func (l *ledger) knowsAny(names []string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(names, func(name string) bool {
		_, known := l.held[name]
		return known
	})
}

// judge takes the names in a process's cgroup paths. It returns the container among them if none of them has the GPU, and whether
// the GPU is free. Before restore, it returns "" and false.
func (l *ledger) judge(uuid string, names []string) (intruder string, free bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, uuids := range l.held {
		if slices.Contains(uuids, uuid) {
			return l.findIntruder(uuid, names), false
		}
	}
	return l.findIntruder(uuid, names), l.restored
}

// intrudes reports whether judge would return a container. It takes no longer with more containers.
func (l *ledger) intrudes(uuid string, names []string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.findIntruder(uuid, names) != ""
}

func (l *ledger) findIntruder(uuid string, names []string) (intruder string) {
	for _, container := range names {
		uuids, known := l.held[container]
		if slices.Contains(uuids, uuid) {
			return ""
		}
		if known && l.restored {
			intruder = container
		}
	}
	return intruder
}
