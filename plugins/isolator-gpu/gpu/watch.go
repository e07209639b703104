//go:build linux

package gpu

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

const watchInterval = 250 * time.Millisecond

// Watch tells the agent to kill a container if one of its GPUs fails, or if it shares the GPU of another task that has ended.
// Watch checks once more at Cleanup, because a program often crashes before the monitor notices that its GPU has failed.
func (i *Isolator) Watch(ctx context.Context, r isolator.WatchRequest, emit func(isolator.Limitation) error) error {
	cleaned, _ := i.cleanups.LoadOrStore(r.Container.ID, make(chan struct{}))
	gpus := i.ledger.of(r.Container.ID)
	_, p := i.ledger.sharing(r.Container.ID)
	if len(gpus) == 0 && p == nil { // there is nothing to report, but the stream must last as long as the container
		select {
		case <-cleaned.(chan struct{}):
		case <-ctx.Done():
			i.endWatch(r.Container.ID)
		}
		return nil
	}
	for isCleaned := false; !isCleaned; {
		select {
		case <-time.After(watchInterval):
		case <-cleaned.(chan struct{}):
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

func (i *Isolator) endWatch(container string) {
	if cleaned, found := i.cleanups.LoadAndDelete(container); found {
		close(cleaned.(chan struct{}))
	}
}
