package master

import "container/list"

// overdueAgents wait to be marked unreachable, because Config.RemovalInterval allows only one at a time.
type overdueAgents struct {
	queue list.List // of ids, oldest first
	byID  map[string]*list.Element
}

func (o *overdueAgents) has(id string) bool { return o.byID[id] != nil }

func (o *overdueAgents) add(id string) {
	if o.byID == nil {
		o.byID = map[string]*list.Element{}
	}
	o.byID[id] = o.queue.PushBack(id)
}

// remove reports whether the agent was waiting.
func (o *overdueAgents) remove(id string) bool {
	if !o.has(id) {
		return false
	}
	o.queue.Remove(o.byID[id])
	delete(o.byID, id)
	return true
}

// scheduleUnreachable marks an agent unreachable as soon as the rate limit allows. It must be called in the agent's turn.
func (m *Master) scheduleUnreachable(id string) {
	if m.overdue.has(id) {
		return
	}
	m.count(countUnreachableScheduled)
	if m.cfg.RemovalInterval == 0 {
		m.markUnreachable(id)
		return
	}
	m.overdue.add(id)
	if _, set := m.timers[TimerID{Kind: TimerRemoval}]; !set {
		m.setTimer(TimerRemoval, "", 0)
	}
}

// cancelUnreachable ends the wait of an agent that is back, or that leaves in another way.
func (m *Master) cancelUnreachable(id string) {
	if m.overdue.remove(id) {
		m.count(countUnreachableCanceled)
	}
}

// removalTimer marks the agent unreachable that has waited longest. The timer stays set until the next one may follow.
func (m *Master) removalTimer(string) {
	first := m.overdue.queue.Front()
	if first == nil {
		m.cancelTimer(TimerRemoval, "")
		return
	}
	id, _ := first.Value.(string)
	m.inTurn(id, func() {
		switch {
		case !m.isDue(TimerID{Kind: TimerRemoval}):
		case m.overdue.remove(id):
			m.setTimer(TimerRemoval, "", m.cfg.RemovalInterval)
			m.markUnreachable(id)
		default:
			m.setTimer(TimerRemoval, "", 0)
		}
	})
}
