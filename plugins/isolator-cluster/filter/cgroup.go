//go:build linux

package filter

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
)

// The cgroup v2 hierarchy is mounted at unifiedMount, or at hybridMount if the machine also has v1.
const (
	unifiedMount = "/sys/fs/cgroup"
	hybridMount  = "/sys/fs/cgroup/unified"
)

// cgroup identifies a v2 cgroup in a rule. The zero value means none.
type cgroup struct {
	folder string
	path   string // relative to the root of the hierarchy
	level  uint32
	id     uint64
}

// findCgroup returns the named v2 cgroup, creating it if needed. The cgroup is never removed, because the machine's agents share it.
func findCgroup(name string) (cgroup, error) {
	name = strings.Trim(filepath.Clean("/"+name), "/")
	if name == "" {
		return cgroup{}, errors.New("the tasks' cgroup has no name")
	}
	if !kernelKnowsCgroups() {
		return cgroup{}, errors.New("nftables knows a socket's cgroup only since Linux 5.13")
	}
	for _, mount := range []string{unifiedMount, hybridMount} {
		if unified, err := proc.IsUnified(mount); err != nil || !unified {
			continue
		}
		level := uint32(strings.Count(name, "/") + 1) //nolint:gosec // it's small
		found := cgroup{folder: filepath.Join(mount, name), path: name, level: level}
		if err := os.MkdirAll(found.folder, 0o755); err != nil { //nolint:gosec // 0755 is the usual mode for a cgroup
			return cgroup{}, fmt.Errorf("create the tasks' cgroup: %w", err)
		}
		var info unix.Stat_t
		if err := unix.Stat(found.folder, &info); err != nil {
			return cgroup{}, fmt.Errorf("look at the cgroup %s: %w", found.folder, err)
		}
		found.id = info.Ino
		return found, nil
	}
	return cgroup{}, errors.New("cgroups of version 2 aren't mounted")
}

func kernelKnowsCgroups() bool {
	var name unix.Utsname
	var major, minor int
	_ = unix.Uname(&name)                                                               // it can't fail
	_, _ = fmt.Sscanf(unix.ByteSliceToString(name.Release[:]), "%d.%d", &major, &minor) // an unreadable version counts as old
	return major > 5 || major == 5 && minor >= 13
}

// TaskCgroups returns the cgroups that a host-network task must join for the rules to recognize it. On a pure cgroup v2 machine
// there are none, because isolator-cgroups already puts every task under TaskCgroup. This method doesn't need an open Filter.
func (c Config) TaskCgroups() []string {
	if tasks, _ := findCgroup(c.TaskCgroup); strings.HasPrefix(tasks.folder, hybridMount+"/") { // newLayout logs any error
		return []string{tasks.folder}
	}
	return nil
}

// TaskCgroups is like Config.TaskCgroups, but also updates the rules if the cgroup has been recreated.
func (f *Filter) TaskCgroups() ([]string, error) {
	tasks, _ := findCgroup(f.config.TaskCgroup) // newLayout has already logged any error
	return f.config.TaskCgroups(), f.followCgroup(tasks)
}

// followCgroup rewrites the rules if the tasks' cgroup was removed and recreated, because that changes its ID.
func (f *Filter) followCgroup(tasks cgroup) error {
	f.writing.Lock()
	defer f.writing.Unlock()
	if f.written == nil || f.written.layout.tasks == tasks {
		return nil
	}
	f.written = nil
	return f.write()
}
