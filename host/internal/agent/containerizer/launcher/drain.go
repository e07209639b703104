package launcher

import (
	"context"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// AwaitCleanup returns when all containers that have ended or were destroyed are cleaned up, or when ctx ends.
func (l *Launcher) AwaitCleanup(ctx context.Context) {
	for l.isCleaning() {
		if backoff.Sleep(ctx, firstBackoff) != nil {
			return
		}
	}
}

func (l *Launcher) isCleaning() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.containers {
		if (c.reached(ended) || c.wasDestroyed()) && !c.reached(cleaned) {
			return true
		}
	}
	return false
}
