package scheduler

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
)

// Forecast estimates the worst-case start time of each of a team's queued jobs. It works only on the leader.
func Forecast(ctx context.Context, t *Team) (map[string]time.Time, error) {
	return ask(ctx, t, func(c *core.Core) (map[string]time.Time, error) { return c.Queue.Forecast(), nil })
}

// Missing returns how many instances each of a team's waiting jobs has yet to launch, by job name. It works only on the leader.
func Missing(ctx context.Context, t *Team) (map[string]int, error) {
	return ask(ctx, t, func(c *core.Core) (map[string]int, error) { return c.Queue.Missing(), nil })
}
