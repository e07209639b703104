package api

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/strangers"
	"github.com/mezzo-cluster/mezzo/internal/turn"
)

const (
	// The master checks up to maxStrangers unknown credentials at once, and up to maxPerSource for each machine.
	maxStrangers, maxPerSource = 8, 2
	// checkTurn is how long a check counts toward maxStrangers. A slower one is waiting for a plugin or an identity provider, which other
	// credentials may not need.
	checkTurn = 250 * time.Millisecond
)

// gate limits the checks of unknown credentials. A source's other requests wait in its own line, so a flood doesn't get ahead of other
// sources. The zero value is ready.
type gate struct {
	slots   turn.Lines
	sources strangers.Lines
}

// enter waits for a client's turn. Unless it returns an error, call leave after the check.
func (g *gate) enter(ctx context.Context, remote string) (leave func(), _ error) {
	done, err := g.sources.Take(ctx, remote, maxPerSource)
	if err != nil {
		return nil, err
	}
	free, err := g.slots.TakeBriefly(ctx, "", maxStrangers, checkTurn)
	if err != nil {
		done()
		return nil, err
	}
	return func() { free(); done() }, nil
}
