package master

import "github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"

// A principal's completed tasks get only the memory that its frameworks and tasks don't use, so that the total stays within
// its limit. But they can always use 1/leastHistoryShare of the limit, so that a principal at its limit still sees which tasks just ended.
const leastHistoryShare = 32

// hasTooMuchHistory reports whether the master must forget some of an account's completed tasks. The account may be nil.
func (m *Master) hasTooMuchHistory(a *account) bool {
	return a != nil && a.past > max(m.cfg.MaxPrincipalBytes/leastHistoryShare, m.cfg.MaxPrincipalBytes-a.present)
}

// usualStatuses is how many bytes of statuses every task is charged for, and can always keep.
const usualStatuses = 1024

// trimStatuses shortens a task's statuses once its principal uses a quarter of its memory. Most tasks are charged only for usualStatuses,
// but a tenant can make them longer, for example with the labels of a network or the reason for a failure. The oldest go first.
func (m *Master) trimStatuses(t *Task) {
	room, a := usualStatuses+int(t.extra), t.account
	if len(t.statuses) <= room {
		return
	}
	if t.proven {
		a = m.accounts[holder{aPrincipal, t.inheritedBy.Value().principal}]
	}
	if a == nil || a.kind != aPrincipal || a.present+a.past <= m.cfg.MaxPrincipalBytes/4 {
		return
	}
	t.appendShort(linkv1.TrimStatus(m.weighLatest(t), room), room)
}

// trimHistoryLater sets a timer if a principal has too many completed tasks. It can't remove them right away, because accounts are updated
// in the middle of other changes.
func (m *Master) trimHistoryLater(a *account) {
	if a.kind != aPrincipal || !m.hasTooMuchHistory(a) {
		return
	}
	if _, set := m.timers[TimerID{TimerHistory, a.name}]; !set {
		m.setTimer(TimerHistory, a.name, 0)
	}
}

// historyTimer forgets a principal's oldest completed tasks, until the rest fit.
func (m *Master) historyTimer(principal string) {
	of := holder{aPrincipal, principal}
	m.budget.Do(func() bool {
		if !m.hasTooMuchHistory(m.accounts[of]) {
			delete(m.timers, TimerID{TimerHistory, principal})
			return true
		}
		t := m.completedTasksPaidBy.first(of.group())
		m.completedTasks.remove(taskPrefix(t.Framework) + t.past)
		return false
	})
}

// group returns the key under which an index groups the holder's entries.
func (h holder) group() string { return string(rune('0'+h.kind)) + h.name }
