package scheduler

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
)

// Forecast estimates the latest time at which each of a team's queued jobs will have room. Only the leader can tell.
func Forecast(ctx context.Context, t *Team) (map[string]time.Time, error) {
	return ask(ctx, t, func(c *core.Core) (map[string]time.Time, error) { return c.Queue.Forecast(), nil })
}

// Missing returns how many instances a team's waiting jobs have yet to launch, by name. Only the leader can tell.
func Missing(ctx context.Context, t *Team) (map[string]int, error) {
	return ask(ctx, t, func(c *core.Core) (map[string]int, error) { return c.Queue.Missing(), nil })
}
