package launcher

import (
	"fmt"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

// The agent charges a principal for an ordinary container, and only until it dismisses the container. The launcher charges for the rest:
//
//   - A record can be much larger than the task's description. Each volume repeats the path of a sandbox, and JSON can make that six times
//     as long.
//   - A short reference can stand for a long secret, which stays in memory until the launch is over.
//
// The charges keep the agent from admitting more containers, so the launcher itself refuses only records and secrets that don't fit.
const (
	// The first freeRecord bytes of a record's JSON don't count. Ordinary records are smaller than that.
	freeRecord = 4 << 10
	// Each further byte counts recordCopies times, because the agent keeps a record both as JSON and decoded.
	recordCopies = 3
	// The first freeSecrets bytes of a launch's secrets don't count.
	freeSecrets = 64 << 10
)

// charge replaces one of the amounts that a container is charged. If optional is set and there is no room for more, it changes nothing and
// returns false. The caller holds c.mu.
func (l *Launcher) charge(c *container, amount *int, bytes int, optional bool) bool {
	switch b, more := l.config.Budget, bytes-*amount; {
	case b == nil || more == 0:
	case more < 0 || !optional:
		b.Charge(c.record.Principal, more)
	case !b.Claim(c.record.Principal, more):
		return false
	}
	*amount = bytes
	return true
}

// chargeRecord charges for a record with size bytes of JSON. If optional is set, it returns an error if there is no room.
func (l *Launcher) chargeRecord(c *container, size int, optional bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !l.charge(c, &c.forRecord, recordCopies*max(size-freeRecord, 0), optional) {
		return fmt.Errorf("%w; use fewer volumes and layers, shorter paths and IDs, or other agents", containerizer.ErrNoMemory)
	}
	return nil
}

// refundRecord undoes chargeRecord.
func (l *Launcher) refundRecord(c *container) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l.charge(c, &c.forRecord, 0, false)
}

// chargeSecrets charges for the total size of the secrets that a launch has looked up. It returns an error if there is no room.
func (l *Launcher) chargeSecrets(c *container, size int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !l.charge(c, &c.forSecrets, max(size-freeSecrets, 0), true) {
		return fmt.Errorf("%w; use smaller secrets, or launch fewer such tasks at a time", containerizer.ErrNoMemory)
	}
	return nil
}
