package agent

import (
	"maps"
	"slices"
	"time"
)

// DiskUsed reports how full the disk of the sandboxes is. It comes regularly.
type DiskUsed struct {
	// Share is from 0 to 1.
	Share float64
}

func (DiskUsed) event() {}

// diskUsed removes sandboxes early. The fuller the disk, the shorter they're kept, and not at all once only the headroom is free.
func (a *Agent) diskUsed(share float64) {
	a.view.maxAge = time.Duration(float64(a.cfg.GCDelay) * max(0, 1-a.cfg.GCDiskHeadroom-share))
	for _, principal := range sortedKeys(a.sandboxes) {
		a.expireSandboxes(principal, a.view.maxAge)
	}
	if a.view.maxAge == 0 {
		a.freeUnacknowledged()
	}
}

// freeUnacknowledged removes the sandboxes of executors that have ended, but whose updates still wait for their framework. That can take
// any time, and a full disk can't wait.
func (a *Agent) freeUnacknowledged() {
	ids := slices.Sorted(maps.Keys(a.containers))
	a.budget.Do(func() bool {
		if len(ids) == 0 {
			return true
		}
		if c := a.containers[ids[0]]; c != nil && c.executor.container == c && c.phase == phaseOver && !c.end.freed {
			c.end.freed = true
			a.emit(RemoveSandbox{Principal: c.executor.framework.principal, Directory: c.directory})
		}
		ids = ids[1:]
		return false
	})
}
