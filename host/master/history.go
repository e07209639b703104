package master

import (
	"github.com/mezzo-cluster/mezzo/host/excerpt"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// A principal's completed tasks get only the memory that its frameworks, tasks and open requests don't use, so that the total stays within
// its limit. But they can always use 1/leastHistoryShare of the limit, so that a principal at its limit still sees which tasks just ended.
const leastHistoryShare = 32

// hasTooMuchHistory reports whether the master must forget some of an account's completed tasks. The account may be nil.
func (m *Master) hasTooMuchHistory(a *account) bool {
	return a != nil && a.past > max(m.cfg.MaxPrincipalBytes/leastHistoryShare, m.cfg.MaxPrincipalBytes-a.present)
}

// affordable returns the status to keep with a task. Most tasks aren't charged for their statuses, but a tenant can make its tasks fail with long
// messages. So long messages are truncated once the principal uses a quarter of its memory.
func (m *Master) affordable(t *Task, s *mesos.TaskStatus) *mesos.TaskStatus {
	const longest = 512
	if a := t.account; len(s.GetMessage()) > longest && a.kind == aPrincipal && a.present+a.past > m.cfg.MaxPrincipalBytes/4 {
		s = shortStatus(s) // a copy
		s.Message = new(excerpt.Of(s.GetMessage(), longest))
	}
	return s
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
