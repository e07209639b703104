package master

import (
	"time"
)

// recordDeadline stores by when a framework must be back, so that the next leader doesn't start its failover timeout again. See
// registry.Framework.Deadline.
func (m *Master) recordDeadline(id string, deadline int64) {
	if o := m.owners.get(id); o != nil && o.Deadline != deadline {
		changed := o.Framework
		changed.Deadline = deadline
		m.recordOwner(id, changed, nil)
	}
}

// awaitRecovered starts the failover timer of a framework that an agent has reported, but that hasn't subscribed to this master.
func (m *Master) awaitRecovered(id string) {
	if o := m.owners.get(id); o != nil {
		m.setTimer(TimerFailover, id, m.timeToReturn(o, m.now.Wall))
	}
}

// timeToReturn returns how long a new leader waits for a framework, from a given time. That is never less than it waits for agents:
// there may have been no leader to return to, and the clock that set the deadline may have been wrong.
func (m *Master) timeToReturn(o *owner, from time.Time) time.Duration {
	left := o.FailoverTimeout
	if o.Deadline != 0 {
		left = min(left, time.UnixMilli(o.Deadline).Sub(from))
	}
	return max(left, m.cfg.ReregisterTimeout)
}
