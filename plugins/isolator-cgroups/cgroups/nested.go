//go:build linux

package cgroups

import (
	"os"
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// shared prepares a nested container that is confined together with its parent: its processes join the parent's cgroups, and it has no
// limits, figures or devices of its own.
func (i *Isolator) shared(c isolator.Container) (isolator.Plan, error) {
	i.mu.Lock()
	owner := c.Parent
	if above, ok := i.owners[owner]; ok { // the parent shares those of its own parent
		owner = above
	}
	i.owners[c.ID] = owner
	i.mu.Unlock()
	g, err := newGroup(i.config.Root, isolator.Container{ID: owner, Instance: c.Instance})
	if err != nil {
		return isolator.Plan{}, err
	}
	paths := slices.DeleteFunc(i.hierarchy.paths(i.locate(g)), missing)
	if len(paths) == 0 {
		return isolator.Plan{}, sdk.Errorf(sdk.FailedPrecondition, "container %s can't share the cgroups of %s, which has none", c.ID, owner)
	}
	h, err := newHandle(handle{Root: g.root, Owner: owner})
	return isolator.Plan{Handle: h, CgroupPaths: paths, Passive: true}, err
}

func missing(path string) bool {
	_, err := os.Stat(path)
	return err != nil
}
