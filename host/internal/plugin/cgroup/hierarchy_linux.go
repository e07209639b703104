package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/cgroupdir"
)

// mount is where cgroups are mounted: the single hierarchy of version 2, or a folder with a hierarchy for each
// controller of version 1.
const mount = "/sys/fs/cgroup"

// controllers are the ones that Limits needs.
var controllers = []string{"cpu", "memory", "pids"}

// hierarchy holds the folder of each controller. With version 2 they are all the same.
type hierarchy struct {
	unified           bool
	cpu, memory, pids string
	all               []string // without duplicates
}

// find returns the machine's hierarchies, or an error that says why this process can't use them.
func find(base string) (*hierarchy, error) {
	if uid := os.Geteuid(); uid != 0 {
		return nil, fmt.Errorf("can't make cgroups as user %d; start mezzo as root, or remove the cgroup block", uid)
	}
	if fileSystem(base) == unix.CGROUP2_SUPER_MAGIC {
		text, err := os.ReadFile(filepath.Join(base, "cgroup.controllers"))
		if err != nil {
			return nil, fmt.Errorf("can't make cgroups: %w", err)
		}
		have := strings.Fields(string(text))
		if missing := slices.DeleteFunc(slices.Clone(controllers), func(c string) bool { return slices.Contains(have, c) }); len(missing) > 0 {
			return nil, fmt.Errorf("can't make cgroups: the hierarchy at %s lacks the controllers %s", base, strings.Join(missing, ", "))
		}
		return &hierarchy{unified: true, cpu: base, memory: base, pids: base, all: []string{base}}, nil
	}
	return findSeparate(base)
}

// findSeparate does the same for version 1.
func findSeparate(base string) (*hierarchy, error) {
	h := &hierarchy{}
	for name, at := range map[string]*string{"cpu": &h.cpu, "memory": &h.memory, "pids": &h.pids} {
		folder, err := filepath.EvalSymlinks(filepath.Join(base, name))
		if err != nil || fileSystem(folder) != unix.CGROUP_SUPER_MAGIC {
			return nil, fmt.Errorf("can't make cgroups: found neither version 2 at %s nor version 1 at %s/%s; "+
				"mount one of them, or remove the cgroup block", base, base, name)
		}
		*at = folder
		if !slices.Contains(h.all, folder) {
			h.all = append(h.all, folder)
		}
	}
	return h, nil
}

func fileSystem(folder string) int64 {
	var fs unix.Statfs_t
	if unix.Statfs(folder, &fs) != nil {
		return 0
	}
	return int64(fs.Type) //nolint:unconvert // the field's type depends on the architecture
}

// make creates a group in all hierarchies or in none. It returns os.ErrExist if the group exists in any of them.
func (h *hierarchy) make(parent, name string) (_ *Group, err error) {
	g := &Group{h: h, parent: parent, name: name}
	made := []string{}
	defer func() {
		for _, folder := range made {
			if err != nil {
				_ = os.Remove(folder)
			}
		}
	}()
	for _, folder := range g.folders() {
		if err := cgroupdir.Make(folder); err != nil {
			return nil, err
		}
		made = append(made, folder)
	}
	if !h.unified {
		return g, nil
	}
	above := h.all[0]
	for _, part := range append([]string{""}, strings.Split(parent, "/")...) {
		above = filepath.Join(above, part)
		if err := write(above, "cgroup.subtree_control", "+"+strings.Join(controllers, " +")); err != nil {
			return nil, fmt.Errorf("enable controllers in %s: %w", above, err)
		}
	}
	return g, nil
}

// write writes a value to a file of a group. The kernel accepts or rejects it immediately.
func write(folder, name, value string) error {
	f, err := os.OpenFile(filepath.Join(folder, name), os.O_WRONLY, 0)
	if err == nil {
		_, err = f.WriteString(value)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		return fmt.Errorf("set %s to %s: %w", name, value, err)
	}
	return nil
}
