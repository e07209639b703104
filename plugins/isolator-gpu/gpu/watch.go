//go:build linux

package gpu

import (
	"context"

	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Watch has the agent kill a part when its holder has ended.
func (i *Isolator) Watch(ctx context.Context, r isolator.WatchRequest, emit func(isolator.Limitation) error) error {
	p, isPart := i.sharing.findPart(r.Container.ID)
	if !isPart || p.Nested {
		return nil
	}
	if ended := i.sharing.holderEnded(p.Holder); ended != nil {
		select {
		case <-ended:
		case <-ctx.Done():
			return nil
		}
	}
	return emit(isolator.Limitation{Reason: isolator.LimitationOther, Message: gpupart.HolderGone})
}
