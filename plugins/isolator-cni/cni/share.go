//go:build linux

package cni

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// holder records a container's principal, and the networks in which it has an address or is about to get one.
type holder struct {
	principal string
	networks  []string
}

func holderOf(r *record) holder {
	h := holder{principal: r.Principal}
	for _, c := range r.Connections {
		if c.Network != noNetwork {
			h.networks = append(h.networks, c.Network)
		}
	}
	return h
}

// holders is a cache, so that a launch doesn't have to read all records. A container counts as long as its folder exists.
type holders struct {
	mu       sync.Mutex
	byFolder map[string]holder
}

// admit makes a container's folder, unless its principal already has its share of the addresses in one of the networks.
// Containers without a principal have no limit.
func (i *Isolator) admit(c isolator.Container, r *record) error {
	most, asked := i.config.MaxAddresses, holderOf(r)
	if most == 0 || asked.principal == "" || len(asked.networks) == 0 {
		return full(os.MkdirAll(i.folder(c), 0o700))
	}
	i.holders.mu.Lock()
	defer i.holders.mu.Unlock()
	if err := i.findHolders(c); err != nil {
		return full(err)
	}
	for _, network := range asked.networks {
		has := 0
		for _, h := range i.holders.byFolder {
			if h.principal == asked.principal && slices.Contains(h.networks, network) {
				has++
			}
		}
		if has >= most {
			return sdk.Errorf(sdk.FailedPrecondition, "principal %q already has %d addresses in network %q on this agent, and the limit is %d; "+
				"use another agent, or raise max_addresses_per_principal in the config of isolator-cni", asked.principal, has, network, most)
		}
	}
	i.holders.byFolder[i.folder(c)] = asked // its record comes later, so that nobody waits for the disk here
	return full(os.MkdirAll(i.folder(c), 0o700))
}

// findHolders updates i.holders to have the agent's containers other than c. It looks at the disk each time, because during a
// reload, another process connects and disconnects containers too. The caller holds the lock.
func (i *Isolator) findHolders(c isolator.Container) error {
	entries, err := os.ReadDir(filepath.Dir(i.folder(c)))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("list connected containers: %w", err)
	}
	found := make(map[string]holder, len(entries))
	for _, e := range entries {
		other := isolator.Container{Instance: c.Instance, ID: e.Name()}
		if other.ID == c.ID {
			continue
		}
		if h, ok := i.holders.byFolder[i.folder(other)]; ok {
			found[i.folder(other)] = h
		} else if r, _ := i.load(other); r != nil { // one unreadable record must not stop all launches
			found[i.folder(other)] = holderOf(r)
		}
	}
	i.holders.byFolder = found
	return nil
}
