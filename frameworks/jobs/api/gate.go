package api

import (
	"context"
	"net/netip"
	"sync"
)

// The master is asked about maxStrangers unknown credentials at once, of which maxPerSource can be from one source.
const maxStrangers, maxPerSource = 8, 2

// gate limits the checks of unknown credentials. A source's other requests wait in its own line, so a flood doesn't get ahead
// of other sources.
type gate struct {
	slots chan struct{}

	mu      sync.Mutex
	sources map[netip.Prefix]*source
}

type source struct {
	slots    chan struct{}
	requests int
}

func newGate() *gate {
	return &gate{slots: make(chan struct{}, maxStrangers), sources: map[netip.Prefix]*source{}}
}

// sourceOf returns the addresses that a client can probably choose from.
func sourceOf(remote string) netip.Prefix {
	address, _ := netip.ParseAddrPort(remote) // if it's invalid, so is the prefix
	ip, bits := address.Addr().Unmap(), 32
	if ip.Is6() {
		bits = 64
	} else if ip.IsLoopback() {
		bits = 8
	}
	network, _ := ip.Prefix(bits)
	return network
}

// enter waits for a client's turn. Unless it returns an error, call leave after the check.
func (g *gate) enter(ctx context.Context, remote string) (leave func(), _ error) {
	from := sourceOf(remote)
	own := g.count(from, 1)
	select {
	case own <- struct{}{}:
		select {
		case g.slots <- struct{}{}:
			return func() {
				<-g.slots
				<-own
				g.count(from, -1)
			}, nil
		case <-ctx.Done():
			<-own
		}
	case <-ctx.Done():
	}
	g.count(from, -1)
	return nil, ctx.Err()
}

// count adds to the number of a source's requests, and returns its slots. It forgets a source that has no requests.
func (g *gate) count(from netip.Prefix, n int) chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.sources[from]
	if s == nil {
		s = &source{slots: make(chan struct{}, maxPerSource)}
		g.sources[from] = s
	}
	if s.requests += n; s.requests == 0 {
		delete(g.sources, from)
	}
	return s.slots
}
