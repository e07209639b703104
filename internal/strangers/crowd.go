package strangers

import "time"

// A crowd keeps new connections waiting until its oldest one is as old as patience. Each connection that becomes trusted extends the wait
// to at least progress from then. Strangers can't cause that.
const patience, progress = time.Second, 250 * time.Millisecond

// crowded reports whether there is a crowd; see Budget.Crowd.
func (l *Listener) crowded() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.budget.Crowd == 0 || l.conns.Len()-l.lingering < l.budget.Crowd {
		return false
	}
	oldest, _ := l.conns.Front().Value.(*conn)
	return time.Since(oldest.since) < patience || time.Since(l.trusted) < progress
}

// holdsBackAll reports whether all new connections must wait for a crowd. Anybody can cause a crowd, so a Queue normally holds back only the
// sources that are part of it. It holds back everybody if there are so many sources that a few connections from each would also be a crowd.
func (l *Listener) holdsBackAll() bool {
	l.mu.Lock()
	many := len(l.hosts)*modest >= l.budget.Crowd
	l.mu.Unlock()
	return (many || !l.queued.Load()) && l.crowded()
}

// holdsBack reports whether a source's new connections must wait for a crowd. l may be nil.
func (l *Listener) holdsBack(source string) bool {
	if l == nil || !l.crowded() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.hosts[source] != nil && l.hosts[source].conns.Len() >= modest
}
