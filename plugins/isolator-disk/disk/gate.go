//go:build linux

package disk

import (
	"context"
	"sync"
)

// gate limits how many callers with the same key work at once. Callers with different keys never wait for each other.
type gate struct {
	width int

	mu     sync.Mutex
	queues map[string]*queue // by key, while it has callers
}

type queue struct {
	working chan struct{}
	callers int // that work or wait
}

func newGate(width int) *gate { return &gate{width: width, queues: map[string]*queue{}} }

// do calls f when it's the caller's turn, unless ctx ends first.
func (g *gate) do(ctx context.Context, key string, f func() error) error {
	q := g.count(key, 1)
	defer g.count(key, -1)
	select {
	case q.working <- struct{}{}:
		defer func() { <-q.working }()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// count changes the number of a key's callers, and returns their queue.
func (g *gate) count(key string, change int) *queue {
	g.mu.Lock()
	defer g.mu.Unlock()
	q := g.queues[key]
	if q == nil {
		q = &queue{working: make(chan struct{}, g.width)}
		g.queues[key] = q
	}
	if q.callers += change; q.callers == 0 {
		delete(g.queues, key)
	}
	return q
}
