package api

import (
	"context"

	"github.com/mezzo-cluster/mezzo/internal/strangers"
	"github.com/mezzo-cluster/mezzo/internal/turn"
)

// The master checks up to maxStrangers unknown credentials at once, and up to maxPerSource for each source.
const maxStrangers, maxPerSource = 8, 2

// gate limits the checks of unknown credentials. A source's other requests wait in its own line, so a flood doesn't get ahead of other
// sources. One machine can have several sources, such as its users. They also share a second line, so the machine can't take all slots.
type gate struct {
	slots             chan struct{}
	sources, machines turn.Lines
}

func newGate() *gate { return &gate{slots: make(chan struct{}, maxStrangers)} }

// enter waits for a client's turn. Unless it returns an error, call leave after the check.
func (g *gate) enter(ctx context.Context, remote string) (leave func(), _ error) {
	machine := turn.Source(remote)
	leaveSource, err := g.sources.Take(ctx, machine+" "+strangers.RequestSource(ctx), maxPerSource)
	if err != nil {
		return nil, err
	}
	leaveMachine, err := g.machines.Take(ctx, machine, maxPerSource)
	if err != nil {
		leaveSource()
		return nil, err
	}
	select {
	case g.slots <- struct{}{}:
		return func() { <-g.slots; leaveMachine(); leaveSource() }, nil
	case <-ctx.Done():
		leaveMachine()
		leaveSource()
		return nil, ctx.Err()
	}
}
