//go:build linux

package network

import (
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
)

// pool gives containers addresses from their groups' blocks. Clients remember an address for a while after its container has ended, so
// the pool always picks the address that has been free the longest.
type pool struct {
	mu       sync.Mutex
	holders  map[string]holder // by container ID
	taken    map[netip.Addr]bool
	released map[netip.Addr]time.Time // when each address was last released; no entry if it was never used
	expired  time.Time                // when expire last searched released
}

type holder struct {
	group   lease.Group
	address netip.Addr
}

func newPool() *pool {
	return &pool{holders: map[string]holder{}, taken: map[netip.Addr]bool{}, released: map[netip.Addr]time.Time{}}
}

// take reserves an address for a container. The callback must wait until the group has enough addresses, and return the group's blocks.
func (p *pool) take(id string, group lease.Group, blocks func(needed int) ([]netip.Prefix, error)) (netip.Addr, error) {
	needed := p.count(func(g lease.Group) bool { return g == group }) + 1
	for {
		all, err := blocks(needed)
		if err != nil {
			return netip.Addr{}, err
		}
		if address, ok := p.takeFrom(all, id, group); ok {
			return address, nil
		}
		needed = sizeOf(all) + 1 // other launches took the free addresses
	}
}

func (p *pool) takeFrom(blocks []netip.Prefix, id string, group lease.Group) (best netip.Addr, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, block := range blocks {
		for a := block.Addr(); block.Contains(a); a = a.Next() {
			if !p.taken[a] && (!best.IsValid() || p.released[a].Before(p.released[best])) {
				best = a
			}
		}
	}
	if best.IsValid() {
		p.holders[id], p.taken[best] = holder{group, best}, true
	}
	return best, best.IsValid()
}

func sizeOf(blocks []netip.Prefix) (addresses int) {
	for _, block := range blocks {
		addresses += 1 << (block.Addr().BitLen() - block.Bits())
	}
	return addresses
}

// reserve marks an address as taken. It's for addresses that an earlier plugin process gave out.
func (p *pool) reserve(id string, group lease.Group, address netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.holders[id], p.taken[address] = holder{group, address}, true
}

// recoverReleased records the times at which earlier plugin processes released addresses.
func (p *pool) recoverReleased(times map[netip.Addr]time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.Copy(p.released, times)
}

func (p *pool) release(id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	address := p.holders[id].address
	p.released[address] = time.Now()
	delete(p.taken, address)
	delete(p.holders, id)
}

// expire forgets the addresses that were released more than a day ago, and returns them. Zones get new blocks all the time, so
// these records would pile up. It searches at most once an hour.
func (p *pool) expire(now time.Time) (old []netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.expired) < time.Hour {
		return nil
	}
	p.expired = now
	for address, released := range p.released {
		if now.Sub(released) > 24*time.Hour {
			delete(p.released, address)
			old = append(old, address)
		}
	}
	return old
}

func (p *pool) of(id string) (netip.Addr, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	h, ok := p.holders[id]
	return h.address, ok
}

func (p *pool) countOf(principal string) uint32 {
	return uint32(p.count(func(g lease.Group) bool { return g.Principal == principal })) //nolint:gosec // a count
}

func (p *pool) count(match func(lease.Group) bool) (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, h := range p.holders {
		if match(h.group) {
			n++
		}
	}
	return n
}
