package scheduler

import (
	"context"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
)

// MarkIdle notes which dispatches of a team's job are idle.
func MarkIdle(ctx context.Context, t *Team, name string, ids []string) error {
	_, err := ask(ctx, t, func(c *core.Core) (struct{}, error) { return struct{}{}, c.MarkIdle(name, ids) })
	return err
}
