package launcher

import (
	"context"
	"errors"
	"fmt"

	"github.com/mezzo-cluster/mezzo/internal/container/pullonly"
)

var errPulled = errors.New("its task only pulls the image")

// pullOnly ends the launch of a task with pullonly.Label as soon as the agent has the image.
func (l *Launcher) pullOnly(ctx context.Context, c *container, plan *merged) error {
	if c.spec.Labels[pullonly.Label] != "true" {
		return nil
	}
	if err := l.prepareImage(ctx, c, plan); err != nil {
		return err
	}
	return errPulled
}

// markPullFailure adds the prefix pullonly.Failed to any launch error of a pull-only task. That includes a missing registry secret.
func markPullFailure(c *container, err error) error {
	if err == nil || c.spec.Labels[pullonly.Label] != "true" || errors.Is(err, errPulled) {
		return err
	}
	return fmt.Errorf("%s%w", pullonly.Failed, err)
}
