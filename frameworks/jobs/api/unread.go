package api

import (
	"sync"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/discovery"
)

// maxUnread limits the total size of the endpoint lists being sent to a team's clients, in bytes. Every change produces a new list, and
// slow clients could keep all of them in memory.
const maxUnread = 8 << 20

// unread tracks the lists of endpoints that are being sent. A list that several clients share counts once.
type unread struct {
	mu      sync.Mutex
	readers map[*discovery.Service]int
	size    int
}

// add counts another reader of a service's list, and reports whether there was room. If so, the caller must call remove afterwards.
func (u *unread) add(s *discovery.Service) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.readers == nil {
		u.readers = map[*discovery.Service]int{}
	}
	if u.readers[s] == 0 {
		if u.size >= maxUnread {
			return false
		}
		u.size += len(s.JSON)
	}
	u.readers[s]++
	return true
}

func (u *unread) remove(s *discovery.Service) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.readers[s]--; u.readers[s] == 0 {
		delete(u.readers, s)
		u.size -= len(s.JSON)
	}
}
