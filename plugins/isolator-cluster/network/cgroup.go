//go:build linux

package network

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/plugins/isolator-cluster/filter"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// The filter recognizes a host-network task by its v2 cgroup. If isolator-cgroups uses cgroup v1, this plugin creates a
// v2 cgroup for each such container, under the cgroup that the filter matches.

// cgroupParents returns the folders in which this plugin creates containers' cgroups. On a pure cgroup v2 machine, there are none.
func (i *Isolator) cgroupParents() []string {
	if i.unfit != nil {
		return nil
	}
	return filter.Config{TaskCgroup: i.cgroupRoot}.TaskCgroups()
}

func cgroupName(c isolator.Container) string { return c.Instance + "." + c.ID }

// makeCgroups creates and returns the cgroups that a container must join. After an error, it returns those created so far.
func (i *Isolator) makeCgroups(c isolator.Container) (made []string, err error) {
	parents, err := i.firewall.taskCgroups()
	for _, parent := range parents {
		folder := filepath.Join(parent, cgroupName(c))
		if failed := os.MkdirAll(folder, 0o755); failed != nil { //nolint:gosec // like all cgroups
			return made, errors.Join(err, failed)
		}
		made = append(made, folder)
	}
	return made, err
}

// containersWithCgroups returns the containers that have a cgroup from makeCgroups.
func (i *Isolator) containersWithCgroups(instance string) (all []isolator.Container) {
	for _, parent := range i.cgroupParents() {
		names, _ := namesIn(parent) // on error, empty cgroups may be left behind, which is harmless
		for _, name := range names {
			if id, ok := strings.CutPrefix(name, instance+"."); ok {
				all = append(all, isolator.Container{ID: id, Instance: instance})
			}
		}
	}
	return all
}

// removeCgroups removes a container's cgroups. It only logs errors, because a frozen process blocks the removal until
// isolator-cgroups cleans up, which may happen after this call. The next Recover finds any leftovers.
func (i *Isolator) removeCgroups(c isolator.Container) {
	for _, parent := range i.cgroupParents() {
		if err := removeCgroup(filepath.Join(parent, cgroupName(c))); err != nil && !errors.Is(err, unix.ENOENT) {
			i.log.Warn("could not remove a container's cgroup", "container", c.ID, "error", err)
		}
	}
}

// removeCgroup removes a cgroup. If the cgroup still has processes, it kills them and waits briefly for them to exit.
func removeCgroup(folder string) error {
	const tries, pause = 200, 10 * time.Millisecond
	for try := 1; ; try++ {
		if err := unix.Rmdir(folder); !errors.Is(err, unix.EBUSY) || try == tries {
			return err
		}
		_ = os.WriteFile(filepath.Join(folder, "cgroup.kill"), []byte("1"), 0) // Linux before 5.14 lacks the file
		time.Sleep(pause)
	}
}
