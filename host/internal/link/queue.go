package link

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
)

// The errors of pop.
var (
	errEmpty    = errors.New("no message is waiting")
	errFinished = errors.New("there are no more messages")
)

// queue passes messages from a goroutine that must not block to one that may.
type queue[T any] struct {
	mu       sync.Mutex
	items    []queued[T]
	bytes    int
	unsized  int          // items whose size doesn't count
	keys     map[any]bool // of the items that have one
	finished bool
	// sending releases the item that was popped last, and is nil if there is none. That item takes memory until it has been written,
	// which can take a long time with a slow reader.
	sending func()
	// shared counts the bytes of all queues that have a limit together. It may be nil.
	shared *atomic.Int64
	// room is closed once the queue has less than fullQueue bytes. It's nil unless somebody waits for that.
	room chan struct{}
	// wake is called after each change, and must not block.
	wake func()
}

type queued[T any] struct {
	msg   T
	bytes int
	key   any
	// release is called once the message has been written or dropped. It may be nil.
	release func()
}

func (item queued[T]) done() {
	if item.release != nil {
		item.release()
	}
}

// push queues a message that takes up some bytes of memory, and never blocks. It returns false if the queue is full: it
// and those that it shares with would hold more than most bytes, or bytes is 0 and it already holds maxQueued such messages.
func (q *queue[T]) push(msg T, bytes, most int) bool {
	return q.pushItem(queued[T]{msg: msg, bytes: bytes}, most)
}

// pushItem is like push. If it returns false, it hasn't released the item.
func (q *queue[T]) pushItem(item queued[T], most int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	bytes, used := item.bytes, q.bytes
	if q.shared != nil && bytes > 0 && used+bytes > ownQueue {
		used = int(q.shared.Load())
	}
	if bytes == 0 && q.unsized >= maxQueued || used+bytes > most {
		return false
	}
	q.items = append(q.items, item)
	q.count(bytes, 1)
	q.wake()
	return true
}

func (q *queue[T]) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items)
}

// count counts an item, or subtracts it if n is -1.
func (q *queue[T]) count(bytes, n int) {
	if bytes == 0 {
		q.unsized += n
	}
	if q.bytes += n * bytes; q.shared != nil {
		q.shared.Add(int64(n * bytes))
	}
	if q.room != nil && q.bytes < fullQueue {
		close(q.room)
		q.room = nil
	}
}

// full returns a channel that is closed once the queue has less than fullQueue bytes, or nil if it has less already.
func (q *queue[T]) full() <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.room == nil && q.bytes >= fullQueue {
		q.room = make(chan struct{})
	}
	return q.room
}

// shed drops the messages that may get lost, and reports whether there were any. They must have no key.
func (q *queue[T]) shed(losable func(T) bool) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	before := len(q.items)
	q.items = slices.DeleteFunc(q.items, func(item queued[T]) bool {
		drop := losable(item.msg)
		if drop {
			q.count(item.bytes, -1)
			item.done()
		}
		return drop
	})
	return len(q.items) < before
}

// discard drops the messages, and stops sharing the limit.
func (q *queue[T]) discard() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.count(q.bytes, -1)
	for _, item := range q.items {
		item.done()
	}
	q.sent()
	q.items, q.keys, q.shared, q.unsized = nil, nil, nil, 0
}

// sent releases the last item that was popped.
func (q *queue[T]) sent() {
	if q.sending != nil {
		q.sending()
		q.sending = nil
	}
}

// pushOnce queues a message whose size doesn't count, unless one with the same key is still waiting. It returns false if the
// queue is full.
func (q *queue[T]) pushOnce(msg T, key any) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.keys[key] || q.unsized >= maxQueued {
		return q.keys[key]
	}
	if q.keys == nil {
		q.keys = map[any]bool{}
	}
	q.items, q.keys[key] = append(q.items, queued[T]{msg: msg, key: key}), true
	q.count(0, 1)
	q.wake()
	return true
}

// finish ends the queue. Nothing may be pushed after it.
func (q *queue[T]) finish() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.finished = true
	q.wake()
}

// pop returns the next message, errEmpty or errFinished. It releases the previous one.
func (q *queue[T]) pop() (msg T, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.sent()
	if len(q.items) == 0 {
		q.items, q.keys = nil, nil // most connections are idle most of the time
		if q.finished {
			return msg, errFinished
		}
		return msg, errEmpty
	}
	first := q.items[0]
	q.items[0], q.sending = queued[T]{}, first.release
	q.items = q.items[1:]
	q.count(first.bytes, -1)
	delete(q.keys, first.key)
	return first.msg, nil
}
