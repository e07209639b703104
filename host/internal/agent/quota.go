package agent

import "sync"

// Quota limits the memory that an agent holds for each principal. The state machine charges frameworks and tasks to it; the rest of
// the daemon charges containers and queued messages. Frameworks without a principal share one limit. It is safe for concurrent use.
type Quota struct {
	limit int

	mu   sync.Mutex
	used map[string]int // in bytes, by principal
}

// NewQuota returns a Quota with the given limit per principal, in bytes.
func NewQuota(limit int) *Quota { return &Quota{limit: limit, used: map[string]int{}} }

// Claim charges bytes to the principal, or returns false if that would exceed the limit. To release them, pass a negative amount to Charge.
func (q *Quota) Claim(principal string, bytes int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.used[principal]+bytes > q.limit {
		return false
	}
	q.add(principal, bytes)
	return true
}

// Charge charges bytes to the principal, even beyond the limit. A negative amount releases them.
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
