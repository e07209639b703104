//go:build linux

package gpu

import (
	"context"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

const watchInterval = 250 * time.Millisecond

// watches tells the calls of Watch when their containers have been cleaned up. The zero value is ready to use.
type watches struct {
	channels sync.Map // by container
}

// begin returns a channel that the next call of end closes.
func (w *watches) begin(container string) <-chan struct{} {
	channel, _ := w.channels.LoadOrStore(container, make(chan struct{}))
	return channel.(chan struct{})
}

func (w *watches) end(container string) {
	if channel, found := w.channels.LoadAndDelete(container); found {
		close(channel.(chan struct{}))
	}
}

// Watch has the agent kill a container when one of its GPUs has failed, and a part when its holder has ended. A program often crashes
// before the monitor notices that the GPU has failed. So Watch also reports a failure that only the check in Cleanup finds.
func (i *Isolator) Watch(ctx context.Context, r isolator.WatchRequest, emit func(isolator.Limitation) error) error {
	cleaned := i.watches.begin(r.Container.ID)
	gpus := i.ledger.of(r.Container.ID)
	_, p := i.ledger.sharing(r.Container.ID)
	if len(gpus) == 0 && p == nil {
		i.watches.end(r.Container.ID)
		return nil
	}
	for isCleaned := false; !isCleaned; {
		select {
		case <-time.After(watchInterval):
		case <-cleaned:
			isCleaned = true
		case <-ctx.Done():
			return nil
		}
		if err := i.monitor.failure(gpus); err != nil {
			return emit(isolator.Limitation{Reason: isolator.LimitationOther, Message: gpupart.GPUFailed + err.Error()})
		}
		if p == nil || p.Nested {
			continue
		}
		if running, _ := i.ledger.sharing(p.Holder); !running {
			return emit(isolator.Limitation{Reason: isolator.LimitationOther, Message: gpupart.HolderGone})
		}
	}
	return nil
}
