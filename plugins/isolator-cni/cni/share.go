//go:build linux

package cni

import (
	"fmt"
	"slices"
	"sync"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// blindLimit is how many addresses a principal can have in a network of unknown size, if its share is limited.
const blindLimit = 250

// holder records a container's principal, and the networks in which it has an address or is about to get one.
type holder struct {
	principal string
	networks  []string
	mappings  int // the number of port mappings
}

// holders has the containers that have a record. Recover fills it. That is enough during a reload, too: the agent waits for the
// previous process's calls first.
type holders struct {
	mu  sync.Mutex
	all map[string]holder // by container ID
}

// add counts a container. The caller holds the lock.
func (h *holders) add(container string, r *record) {
	one := holder{principal: r.Principal, mappings: r.mappings()}
	for _, c := range r.Connections {
		one.networks = append(one.networks, c.Network)
	}
	h.all[container] = one
}

func (h *holders) remove(container string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.all, container)
}

// count returns how many addresses a principal has in a network, and how many all others have. The caller holds the lock.
func (h *holders) count(principal, network string) (own, others int) {
	for _, one := range h.all {
		switch {
		case !slices.Contains(one.networks, network):
		case one.principal == principal:
			own++
		default:
			others++
		}
	}
	return own, others
}

// mappingsOf returns how many port mappings a principal has. The caller holds the lock.
func (h *holders) mappingsOf(principal string) (n int) {
	for _, one := range h.all {
		if one.principal == principal {
			n += one.mappings
		}
	}
	return n
}

// containersOf returns how many containers a principal has.
func (h *holders) containersOf(principal string) (n uint32) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, one := range h.all {
		if one.principal == principal {
			n++
		}
	}
	return n
}

// recount counts a container that an earlier process has connected.
func (i *Isolator) recount(c isolator.Container, r *record) {
	i.holders.mu.Lock()
	defer i.holders.mu.Unlock()
	i.holders.add(c.ID, r)
}

// admit counts a container, unless its principal already has its share of the addresses in one of the networks, or would have
// too many port mappings.
func (i *Isolator) admit(c isolator.Container, r *record) error {
	i.holders.mu.Lock()
	defer i.holders.mu.Unlock()
	delete(i.holders.all, c.ID) // an earlier attempt couldn't save its record
	for _, to := range r.Connections {
		if r.Principal == "" || to.Network == noNetwork {
			continue
		}
		own, others := i.holders.count(r.Principal, to.Network)
		if most, why := i.config.share(to.size, others); most > 0 && own >= most {
			return sdk.Errorf(sdk.FailedPrecondition, "principal %q already has %d addresses in network %q on this agent, and the limit is %d%s; "+
				"use another agent, or raise max_addresses_per_principal in the config of isolator-cni", r.Principal, own, to.Network, most, why)
		}
	}
	// Each mapping takes three firewall rules, and CNI plugins list all rules for each container that they connect.
	if asked, most := r.mappings(), i.config.MaxMappings; asked > 0 && most > 0 && r.Principal != "" {
		if own := i.holders.mappingsOf(r.Principal); own+asked > most {
			return sdk.Errorf(sdk.FailedPrecondition, "the task has %d port mappings, principal %q already has %d on this agent, and the limit is %d; "+
				"use another agent, or raise max_port_mappings_per_principal in the config of isolator-cni", asked, r.Principal, own, most)
		}
	}
	i.holders.add(c.ID, r)
	return nil
}

// share returns how many addresses a principal can have in a network of some size, in which others have some. 0 means no limit.
// The text explains a limit that isn't fixed.
func (c Config) share(size, others int) (most int, why string) {
	switch {
	case c.MaxAddresses != nil:
		return *c.MaxAddresses, ""
	case c.AddressShare == 0 || c.AddressShare == 100:
		return 0, ""
	case size == 0:
		return blindLimit, ""
	}
	left := size - others
	return max(1, left*c.AddressShare/100), fmt.Sprintf(" (max_address_share: %d%% of what other principals have left)", c.AddressShare)
}
