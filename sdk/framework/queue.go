package framework

import (
	"context"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// queue is a list without a limit that has one consumer. Items stay in it until the consumer is done with them.
type queue[T any] struct {
	mu     sync.Mutex
	items  []T
	pushed chan struct{}
}

func newQueue[T any]() *queue[T] { return &queue[T]{pushed: make(chan struct{}, 1)} }

func (q *queue[T]) push(item T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.items = append(q.items, item)
	select {
	case q.pushed <- struct{}{}:
	default:
	}
}

// all returns the items. Only the consumer may look into them.
func (q *queue[T]) all() []T {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.items
}

// each calls do for each item. It's safe to call from any goroutine, but do must not use the queue.
func (q *queue[T]) each(do func(T)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, item := range q.items {
		do(item)
	}
}

// wait returns the items as soon as there are any, or ctx has ended.
func (q *queue[T]) wait(ctx context.Context) []T {
	for len(q.all()) == 0 && ctx.Err() == nil {
		select {
		case <-q.pushed:
		case <-ctx.Done():
		}
	}
	return q.all()
}

// drop removes the first n items.
func (q *queue[T]) drop(n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	clear(q.items[:n])
	q.items = q.items[n:]
}

// replace replaces the first n items with at most as many others.
func (q *queue[T]) replace(n int, others []T) {
	q.mu.Lock()
	copy(q.items[n-len(others):], others)
	q.mu.Unlock()
	q.drop(n - len(others))
}

// flushTime is how long the last calls may take.
const flushTime = 3 * time.Second

// flush waits until the queues are empty, for at most flushTime.
func flush[T any](ctx context.Context, queues ...*queue[T]) {
	ctx, cancel := context.WithTimeout(ctx, flushTime)
	defer cancel()
	for _, q := range queues {
		for len(q.all()) > 0 {
			if backoff.Sleep(ctx, time.Millisecond) != nil {
				return
			}
		}
	}
}
