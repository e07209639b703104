//go:build linux

package cni

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Update changes the ports that a container may listen on, if they are checked.
func (i *Isolator) Update(_ context.Context, r isolator.UpdateRequest) error {
	t, err := i.loadTenant(r.Container)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	t.Ports = portsIn(r.Resources)
	return full(i.saveTenant(r.Container, t))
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
	b, err := os.ReadFile(filepath.Join(i.folder(c), tenantName))
	if err == nil {
		err = json.Unmarshal(b, &t)
	}
	if err != nil {
		return t, fmt.Errorf("read the container's ports: %w", err)
	}
	return t, nil
}

// familyPorts returns the ports of all containers with the same root. They can share processes, so they share their ports too.
func (i *Isolator) familyPorts(instance, root string) resource.Ranges {
	entries, _ := os.ReadDir(filepath.Join(i.data, instance))
	var all resource.Ranges
	for _, e := range entries {
		if t, err := i.loadTenant(isolator.Container{Instance: instance, ID: e.Name()}); err == nil && cmp.Or(t.Root, e.Name()) == root {
			all = append(all, t.Ports...)
		}
	}
	all, _ = resource.NewRanges(all...) // each of them is valid
	return all
}

// strayPorts returns the ports that a container listens on without having them, and those that it has now.
func (i *Isolator) strayPorts(c isolator.Container) (stray, has resource.Ranges) {
	t, err := i.loadTenant(c)
	if err != nil {
		return nil, nil
	}
	has = t.Ports
	if stray = i.without(i.listeners.of(t.PIDs, time.Now().Add(-i.listeners.every/2)), has); len(stray) > 0 {
		has = i.familyPorts(c.Instance, cmp.Or(t.Root, c.ID))
		stray = i.without(stray, has)
	}
	if len(stray) > 0 { // the last look may have seen a task that has ended since, and has taken its ports along
		now := i.listeners.of(t.PIDs, time.Now())
		stray = i.without(i.without(now, has), i.familyPorts(c.Instance, cmp.Or(t.Root, c.ID)))
	}
	return stray, has
}

// without returns the ports that are checked and not allowed.
func (i *Isolator) without(ports, allowed resource.Ranges) (rest resource.Ranges) {
	for _, port := range ports {
		if one := (resource.Ranges{port}); !allowed.Contains(one) && i.checked.Contains(one) {
			rest = append(rest, port)
		}
	}
	return rest
}
