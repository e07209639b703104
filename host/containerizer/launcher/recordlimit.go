package launcher

import (
	"fmt"

	"github.com/mezzo-cluster/mezzo/host/containerizer"
)

// The agent keeps each record in memory, both decoded and as JSON. A record can be much larger than the task's description that the principal
// is charged for: each volume repeats the path of a sandbox, and JSON can make that six times as long. These limits are in bytes of JSON.
const (
	// The first freeRecord bytes of each record don't count. Ordinary records are smaller than that.
	freeRecord = 4 << 10
	// maxRecords limits the rest across a principal's containers. It's large enough for mostLayersInUse layers.
	maxRecords = 12 << 20
)

// countRecord notes the size of a container's record, even if that takes its principal over the limit.
func (l *Launcher) countRecord(c *container, size int) {
	c.recordSize.Store(int64(size))
	l.records.set(c, max(size-freeRecord, 0))
}

// claimRecord is like countRecord, but returns an error if a starting container's record grows past the limit. Debug containers are exempt,
// so that a tenant can't lock administrators out.
func (l *Launcher) claimRecord(c *container, size int) error {
	before := int(c.recordSize.Swap(int64(size))) // the backlog counts a refused record, too
	limited := size > max(before, freeRecord) && !c.record.Debug && !c.reached(running)
	if limited && !l.records.setWithin(c, size-freeRecord, maxRecords) {
		return fmt.Errorf("%w: this principal's large checkpoints would take more than %d MiB; "+
			"use fewer volumes, shorter paths and IDs, or other agents", containerizer.ErrTooMany, maxRecords>>20)
	}
	l.countRecord(c, size)
	return nil
}
