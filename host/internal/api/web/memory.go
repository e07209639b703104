package web

import (
	"errors"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
)

// tooLarge replaces a frame that doesn't fit in the principal's budget.
var tooLarge = failed(errors.New("your open pages use too much of the master's memory; close some of them, or narrow your search"))

// memory charges each principal's budget for the frames that are kept for it.
type memory struct {
	budget *endpoint.Budget

	mu sync.Mutex
	of map[string]*account
}

// account counts a principal's references to each frame and part. A part is charged only once, even if several frames share it.
type account struct {
	frames map[*frame]int
	parts  map[*encoded]int
}

// kept is a frame and the principal that is charged for it. The zero value has no frame.
type kept struct {
	frame     *frame
	principal string
}

// keep replaces the frame in k with f, or with tooLarge if the principal has no room for f.
func (m *memory) keep(k *kept, principal string, f *frame) {
	if f == k.frame {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	old := *k
	*k = kept{f, principal}
	more, less := m.add(*k, 1), m.add(old, -1)
	if old.principal == principal && m.budget.AddBuffer(principal, more-less) {
		return
	}
	m.budget.AddBuffer(old.principal, -less)
	if !m.budget.AddBuffer(principal, more) {
		// The parts that both frames shared are still charged, so refund them.
		m.budget.AddBuffer(principal, more-m.add(*k, -1))
		k.frame = tooLarge
	}
}

// drop undoes keep.
func (m *memory) drop(k *kept) { m.keep(k, "", nil) }

// add adds a reference to a frame, or removes one if n is -1. It returns the size of the parts that gained their first reference or lost
// their last one.
func (m *memory) add(k kept, n int) (bytes int) {
	if k.frame == nil || k.frame.failure != nil {
		return 0
	}
	if m.of == nil {
		m.of = map[string]*account{}
	}
	a := m.of[k.principal]
	if a == nil {
		a = &account{frames: map[*frame]int{}, parts: map[*encoded]int{}}
		m.of[k.principal] = a
	}
	if refer(a.frames, k.frame, n) {
		for _, e := range k.frame.parts {
			if refer(a.parts, e, n) {
				bytes += len(e.data) + e.besides
			}
		}
	}
	if len(a.frames) == 0 {
		delete(m.of, k.principal)
	}
	return bytes
}

// refer changes a count by 1 or -1. It reports whether that was the first reference, or the last one.
func refer[K comparable](counts map[K]int, key K, n int) bool {
	if counts[key] += n; counts[key] == 0 {
		delete(counts, key)
		return true
	}
	return counts[key] == n
}
