//go:build linux

package cni

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/encoding/jsonfile"
	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Update removes stale mappings of a container's new ports, and changes the ports that it may listen on, if they are checked.
func (i *Isolator) Update(ctx context.Context, r isolator.UpdateRequest) error {
	// A container with its own network can't use new ports. It must not wait here either: that would delay its Cleanup, and so noteStale.
	if connected, _ := i.load(r.Container); connected == nil {
		owner, _ := i.owners.Load(r.Container.ID)
		principal, _ := owner.(string)
		i.freePorts(ctx, principal, r.Resources)
	}
	t, err := i.loadTenant(r.Container)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	t.Ports = portsIn(r.Resources)
	return netns.Visible(i.saveTenant(r.Container, t))
}

func portsIn(all resource.Resources) resource.Ranges {
	ports := resource.Ranges{}
	for r := range all.All() {
		if r.Name == "ports" {
			ports = append(ports, r.Ranges...)
		}
	}
	return ports
}

func (i *Isolator) loadTenant(c isolator.Container) (t tenant, err error) {
	if err := jsonfile.Read(filepath.Join(i.folder(c), tenantName), &t); err != nil {
		return t, fmt.Errorf("read the container's ports: %w", err)
	}
	return t, nil
}

// families knows the ports of all containers with the same root. Such containers can share processes, so they share their ports too.
// Recover fills it. The zero value is ready.
type families struct {
	mu     sync.Mutex
	byRoot map[string]*family
	roots  map[string]string // by container ID
}

type family struct {
	members map[string]resource.Ranges // by container ID
	all     resource.Ranges            // nil after a change
}

// set notes a container's ports.
func (f *families) set(container string, t tenant) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byRoot == nil {
		f.byRoot, f.roots = map[string]*family{}, map[string]string{}
	}
	root := cmp.Or(t.Root, container)
	if f.byRoot[root] == nil {
		f.byRoot[root] = &family{members: map[string]resource.Ranges{}}
	}
	f.roots[container], f.byRoot[root].members[container], f.byRoot[root].all = root, t.Ports, nil
}

func (f *families) remove(container string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	root, ok := f.roots[container]
	if !ok {
		return
	}
	own := f.byRoot[root]
	delete(f.roots, container)
	delete(own.members, container)
	if own.all = nil; len(own.members) == 0 {
		delete(f.byRoot, root)
	}
}

// ports returns the ports of a root's family. The caller must not change them.
func (f *families) ports(root string) resource.Ranges {
	f.mu.Lock()
	defer f.mu.Unlock()
	own := f.byRoot[root]
	if own == nil {
		return nil
	}
	if own.all == nil {
		own.all = union(slices.Concat(slices.Collect(maps.Values(own.members))...))
	}
	return own.all
}

// union merges ranges that may overlap. It never returns nil.
func union(ranges resource.Ranges) resource.Ranges {
	slices.SortFunc(ranges, func(a, b resource.Range) int { return cmp.Compare(a.Begin, b.Begin) })
	out := resource.Ranges{}
	for _, r := range ranges {
		if last := len(out) - 1; last >= 0 && r.Begin <= out[last].End+1 {
			out[last].End = max(out[last].End, r.End)
		} else {
			out = append(out, r)
		}
	}
	return out
}

// strayPorts returns the first ports that a container listens on without having them, and those that it has now.
func (i *Isolator) strayPorts(ctx context.Context, c isolator.Container) (stray, has resource.Ranges) {
	t, err := i.loadTenant(c)
	if err != nil {
		return nil, nil
	}
	has = union(t.Ports)
	open := i.listeners.of(ctx, t.PIDs, time.Now().Add(-i.listeners.every/2))
	if stray = open.stray(i.checked, has); len(stray) > 0 {
		own := has
		has = i.families.ports(cmp.Or(t.Root, c.ID))
		stray = open.stray(i.checked, own, has)
	}
	if len(stray) > 0 { // the last look may have seen a task that has ended since, and has taken its ports along
		open = i.listeners.of(ctx, t.PIDs, time.Now())
		stray = open.stray(i.checked, has, i.families.ports(cmp.Or(t.Root, c.ID)))
	}
	return stray, has
}
