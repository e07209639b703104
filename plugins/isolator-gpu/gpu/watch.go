//go:build linux

package gpu

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

const watchInterval = 250 * time.Millisecond

// Watch has the agent kill a part when its holder has ended.
func (i *Isolator) Watch(ctx context.Context, r isolator.WatchRequest, emit func(isolator.Limitation) error) error {
	_, p := i.ledger.sharing(r.Container.ID)
	for p != nil && !p.Nested && backoff.Sleep(ctx, watchInterval) == nil {
		if running, _ := i.ledger.sharing(p.Holder); !running {
			return emit(isolator.Limitation{Reason: isolator.LimitationOther, Message: gpupart.HolderGone})
		}
	}
	return nil
}
