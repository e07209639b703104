package api

import (
	"context"

	"github.com/mezzo-cluster/mezzo/internal/strangers"
)

// The master checks up to maxStrangers unknown credentials at once, and up to maxPerSource for each machine.
const maxStrangers, maxPerSource = 8, 2

// gate limits the checks of unknown credentials. A source's other requests wait in its own line, so a flood doesn't get ahead of other
// sources.
type gate struct {
	slots   chan struct{}
	sources strangers.Lines
}

func newGate() *gate { return &gate{slots: make(chan struct{}, maxStrangers)} }

// enter waits for a client's turn. Unless it returns an error, call leave after the check.
func (g *gate) enter(ctx context.Context, remote string) (leave func(), _ error) {
	done, err := g.sources.Take(ctx, remote, maxPerSource)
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
