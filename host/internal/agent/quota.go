package agent

import "sync"

// Quota limits the memory that an agent keeps for each principal. The state machine charges it for frameworks and tasks, and the daemon's
// other parts for containers and waiting messages. Frameworks without a principal share one amount. It is safe for concurrent use.
type Quota struct {
	limit int

	mu   sync.Mutex
	used map[string]int // in bytes, by principal
}

// NewQuota returns a Quota that gives each principal limit bytes.
func NewQuota(limit int) *Quota { return &Quota{limit: limit, used: map[string]int{}} }

// Claim counts bytes if the principal has room for them, and reports whether there was room. Charge gives them back.
func (q *Quota) Claim(principal string, bytes int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.used[principal]+bytes > q.limit {
		return false
	}
	q.add(principal, bytes)
	return true
}

// Charge counts bytes even if there is no room. A negative amount gives them back.
func (q *Quota) Charge(principal string, bytes int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.add(principal, bytes)
}

func (q *Quota) add(principal string, bytes int) {
	if q.used[principal] += bytes; q.used[principal] == 0 {
		delete(q.used, principal)
	}
}

// room returns how many bytes a principal has left. It's negative if the principal is over its limit.
func (q *Quota) room(principal string) int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.limit - q.used[principal]
}
