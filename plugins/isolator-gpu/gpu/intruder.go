//go:build linux

package gpu

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// evict kills the processes of other containers that use a GPU. Limits on devices only keep a task from opening one, but it can get an
// open one from another task, and keep it when that has ended.
//
// It returns an error if no container has the GPU, but a process still uses it. Outside of containers, only processes that
// compute count: a desktop draws with every GPU.
func (i *Isolator) evict(uuid string, users Users) (busy error) {
	for _, pid := range slices.Concat(users.Computing, users.Drawing) {
		process, err := os.FindProcess(pid) // first, so that the signal can't hit a later process with this ID
		if err != nil {
			continue
		}
		if cgroups, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid)); err == nil {
			// isolator-cgroups names a cgroup after its container.
			names := strings.FieldsFunc(string(cgroups), func(r rune) bool { return r == '/' || r == '\n' })
			intruder, free := i.ledger.judge(uuid, names)
			if intruder != "" {
				i.log.Warn("killing a process that uses a GPU that its container wasn't given", "gpu", uuid, "container", intruder, "pid", pid)
				_ = process.Kill() // it may have ended
			}
			if free && (intruder != "" || slices.Contains(users.Computing, pid)) {
				busy = fmt.Errorf("no task has it, but process %d uses it", pid)
			}
		}
		_ = process.Release()
	}
	return busy
}

// judge takes the names in a process's cgroup paths. It returns the container among them if none of them has the GPU, and whether
// the GPU is free. Before restore, it returns "" and false.
func (l *ledger) judge(uuid string, names []string) (intruder string, free bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	free = l.restored
	for container, uuids := range l.held {
		switch has, named := slices.Contains(uuids, uuid), slices.Contains(names, container); {
		case has && named:
			return "", false
		case has:
			free = false
		case named && l.restored:
			intruder = container
		}
	}
	return intruder, free
}
