package web

import (
	"errors"
	"sync"
)

// maxMemory limits the parts that the pages of a principal keep in memory, in bytes.
const maxMemory = 32 << 20

// tooLarge replaces the frames for which there is no room.
var tooLarge = failed(errors.New("your open pages show too much at once; close some of them, or search for less"))

// memory counts the frames that are kept for each principal. Viewers without a name count as one.
type memory struct {
	mu sync.Mutex
	of map[string]*account
}

// account has the number of references to each frame and part. Each part counts once, however many frames have it.
type account struct {
	frames map[*frame]int
	parts  map[*encoded]int
	bytes  int
}

// kept is a frame, and the principal that it counts for. The zero value has no frame.
type kept struct {
	frame     *frame
	principal string
}

// keep replaces a frame by another one, or by a failure if the principal has no room for that.
func (m *memory) keep(k *kept, principal string, f *frame) {
	if f == k.frame {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	old := *k
	*k = kept{f, principal}
	grown := m.add(*k, 1)
	m.add(old, -1)
	if grown && m.of[principal].bytes > maxMemory {
		m.add(*k, -1)
		k.frame = tooLarge
	}
}

// drop undoes keep.
func (m *memory) drop(k *kept) { m.keep(k, "", nil) }

// add adds a reference to a frame, or removes one if n is -1. It reports whether that takes more memory.
func (m *memory) add(k kept, n int) (grown bool) {
	if k.frame == nil || k.frame.failure != nil {
		return false
	}
	if m.of == nil {
		m.of = map[string]*account{}
	}
	a := m.of[k.principal]
	if a == nil {
		a = &account{frames: map[*frame]int{}, parts: map[*encoded]int{}}
		m.of[k.principal] = a
	}
	before := a.bytes
	if refer(a.frames, k.frame, n) {
		for _, e := range k.frame.parts {
			if refer(a.parts, e, n) {
				a.bytes += n * len(e.data)
			}
		}
	}
	if len(a.frames) == 0 {
		delete(m.of, k.principal)
	}
	return a.bytes > before
}

// refer changes a count by 1 or -1. It reports whether that was the first reference, or the last one.
func refer[K comparable](counts map[K]int, key K, n int) bool {
	if counts[key] += n; counts[key] == 0 {
		delete(counts, key)
		return true
	}
	return counts[key] == n
}
