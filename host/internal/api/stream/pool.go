package stream

import "sync"

// Pool limits the events that wait for several clients together, such as those of one principal. When the pool is full,
// a stream that has more than its share is dropped; the others continue until the pool is 50% over its limit. It is
// safe for concurrent use.
type Pool struct {
	limit int

	mu      sync.Mutex
	bytes   int
	streams int
}

// NewPool returns a Pool without streams. The limit is in bytes.
func NewPool(limit int) *Pool { return &Pool{limit: limit} }

// Join adds a stream to the pool.
func (p *Pool) Join() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.streams++
}

// Leave removes a stream from the pool, and reports whether it was the last one.
func (p *Pool) Leave() (empty bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.streams--
	return p.streams == 0
}

// used returns the total number of bytes that the pool's streams hold.
func (p *Pool) used() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.bytes
}

// take reserves size bytes for a stream that already has some, and reports whether it could.
func (p *Pool) take(size, has int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	// Shares alone aren't a limit: streams keep what they took while there were fewer of them.
	if all := p.bytes + size; all > p.limit+p.limit/2 || all > p.limit && has+size > p.limit/max(1, p.streams) {
		return false
	}
	p.bytes += size
	return true
}

// takeBuffer is like take, for the buffers of a stream that is writing. They don't count toward its share.
func (p *Pool) takeBuffer(size int) bool { return p.take(size, -size) }

// takeFromHalf is like take, for events that may only fill half of the pool.
func (p *Pool) takeFromHalf(size int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bytes+size > p.limit/2 {
		return false
	}
	p.bytes += size
	return true
}

func (p *Pool) giveBack(size int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.bytes -= size
}
