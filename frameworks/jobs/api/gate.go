package api

import (
	"context"
	"net/netip"

	"github.com/mezzo-cluster/mezzo/internal/turn"
)

// The master checks up to maxStrangers unknown credentials at once, and up to maxPerSource for each source.
const maxStrangers, maxPerSource = 8, 2

// gate limits the checks of unknown credentials. A source's other requests wait in its own line, so a flood doesn't get ahead
// of other sources.
type gate struct {
	slots   chan struct{}
	sources turn.Lines
}

func newGate() *gate { return &gate{slots: make(chan struct{}, maxStrangers)} }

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
	done, err := g.sources.Take(ctx, sourceOf(remote).String(), maxPerSource)
	if err != nil {
		return nil, err
	}
	select {
	case g.slots <- struct{}{}:
		return func() { <-g.slots; done() }, nil
	case <-ctx.Done():
		done()
		return nil, ctx.Err()
	}
}
