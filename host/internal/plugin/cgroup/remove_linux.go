package cgroup

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/sys/cgroupdir"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// killTimeout is how long killed processes may take to disappear.
const killTimeout = 5 * time.Second

// Remove kills everything in the group and removes the group, and its parents if they are empty. It may be called
// twice.
func (g *Group) Remove() error {
	// Without this, processes could fork faster than they are killed.
	_ = write(filepath.Join(g.h.pids, g.path()), "pids.max", "0")
	deadline := time.Now().Add(killTimeout)
	pause := backoff.Backoff{First: time.Millisecond, Last: 50 * time.Millisecond}
	for {
		var errs error
		for _, folder := range g.folders() {
			errs = errors.Join(errs, cgroupdir.Remove(folder))
		}
		if errs == nil {
			g.removeParents()
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("remove the cgroup %s: %w", g.path(), errs)
		}
		time.Sleep(pause.Next())
	}
}

// removeParents removes the group's parents, up to the first that isn't empty.
func (g *Group) removeParents() {
	for _, base := range g.h.all {
		cgroupdir.RemoveEmpty(base, g.parent)
	}
}

// Clear removes the groups that a killed host left below parent, and kills everything in them.
func Clear(parent string) error {
	h, err := find(mount)
	if err != nil {
		return nil // then there are no groups either
	}
	var names []string
	for _, base := range h.all {
		found, err := cgroupdir.Children(filepath.Join(base, parent))
		if err != nil {
			return fmt.Errorf("list remaining cgroups: %w", err)
		}
		names = append(names, found...)
	}
	slices.Sort(names)
	var errs error
	for _, name := range slices.Compact(names) {
		errs = errors.Join(errs, (&Group{h: h, parent: parent, name: name}).Remove())
	}
	(&Group{h: h, parent: parent}).removeParents()
	return errs
}
