package discovery

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// A host name is looked up again after refreshTime, and a lookup can take lookupTime.
	refreshTime, lookupTime = time.Minute, time.Second
	// firstWait is how long queries wait for a name's first lookup, counted from its start.
	firstWait = 50 * time.Millisecond
)

// hosts has the addresses of agents that are known by name. It looks them up in the background, because a query that waits
// keeps its memory and its turn, and anybody can send thousands. The zero value is ready.
type hosts struct {
	lookup func(ctx context.Context, network, name string) ([]netip.Addr, error) // nil for the machine's resolver

	mu    sync.Mutex
	known map[string]*host
}

type host struct {
	// first is closed when the first lookup has ended. Queries wait for that until waitUntil.
	first     chan struct{}
	waitUntil time.Time

	// The lock of hosts protects the rest.
	address netip.Addr
	asked   time.Time
}

// resolve returns the addresses for count names. Those that aren't known are invalid. complete is false if a name's first lookup hasn't ended.
func (h *hosts) resolve(count int, name func(int) string) (addresses []netip.Addr, complete bool) {
	addresses, named := make([]netip.Addr, count), make([]*host, count)
	for n := range count {
		var err error
		if addresses[n], err = netip.ParseAddr(name(n)); err != nil {
			named[n] = h.find(name(n))
		}
	}
	complete = true
	for n, one := range named {
		if one != nil {
			complete = one.await() && complete
			h.mu.Lock()
			addresses[n] = one.address
			h.mu.Unlock()
		}
	}
	return addresses, complete
}

// find returns a name's entry, and starts a lookup if one is due.
func (h *hosts) find(name string) *host {
	h.mu.Lock()
	defer h.mu.Unlock()
	one := h.known[name]
	switch {
	case one == nil:
		if h.known == nil {
			h.known = map[string]*host{}
		}
		one = &host{first: make(chan struct{}), waitUntil: time.Now().Add(firstWait), asked: time.Now()}
		h.known[name] = one
		go func() { h.refresh(name, one); close(one.first) }()
	case time.Since(one.asked) >= refreshTime:
		one.asked = time.Now()
		go h.refresh(name, one)
	}
	return one
}

// refresh looks up a name, and prefers IPv4. If the lookup fails, the old address stays.
func (h *hosts) refresh(name string, one *host) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTime)
	defer cancel()
	lookup := h.lookup
	if lookup == nil {
		lookup = net.DefaultResolver.LookupNetIP
	}
	found, err := lookup(ctx, "ip", name)
	if err != nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	one.address = found[max(0, slices.IndexFunc(found, func(a netip.Addr) bool { return a.Unmap().Is4() }))].Unmap()
}

// await reports whether the first lookup has ended.
func (h *host) await() bool {
	if wait := time.Until(h.waitUntil); wait > 0 {
		select {
		case <-h.first:
		case <-time.After(wait):
		}
	}
	select {
	case <-h.first:
		return true
	default:
		return false
	}
}
