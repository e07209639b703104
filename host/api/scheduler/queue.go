package scheduler

import (
	"context"
	"sync"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// callQueues keeps the calls of each framework in the order in which they arrived. Each call waits for its own
// authorization, which may take a while, but a REVIVE must never overtake the SUPPRESS before it.
type callQueues struct {
	mu sync.Mutex
	// last holds the last call in each queue.
	last map[queueKey]*queuedCall
}

// queueKey identifies a queue. Anybody can send a SUBSCRIBE with any framework's ID, so each principal has a queue of
// its own for a framework: nobody's calls wait for those of a stranger.
type queueKey struct{ principal, framework string }

func newCallQueues() *callQueues { return &callQueues{last: map[queueKey]*queuedCall{}} }

// queuedCall is a call's place in a queue.
type queuedCall struct {
	queues   *callQueues
	key      queueKey
	previous <-chan struct{} // closed when all earlier calls are done; nil if there were none
	finished chan struct{}   // closed when this call and all earlier ones are done
	updated  <-chan struct{} // closed when the latest UPDATE_FRAMEWORK so far is done; nil if there was none
	left     bool
}

// join adds a call to the queue of a principal's framework. The caller must call done on the result. A new framework
// has no ID yet, so its call waits for nobody.
func (q *callQueues) join(principal, framework string, kind scheduler.Call_Type) *queuedCall {
	q.mu.Lock()
	defer q.mu.Unlock()
	if framework == "" {
		return &queuedCall{queues: q, finished: make(chan struct{})}
	}
	key := queueKey{principal, framework}
	call := &queuedCall{queues: q, key: key, finished: make(chan struct{})}
	if last := q.last[key]; last != nil {
		call.previous, call.updated = last.finished, last.updated
	}
	if kind == scheduler.Call_UPDATE_FRAMEWORK {
		call.updated = call.finished
	}
	q.last[key] = call
	return call
}

// wait waits until all earlier calls are done. It returns an error if ctx is done.
func (c *queuedCall) wait(ctx context.Context) error {
	if c.previous == nil {
		return ctx.Err()
	}
	select {
	case <-c.previous:
		return ctx.Err()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// awaitUpdates waits until earlier UPDATE_FRAMEWORK calls are done. Don't call it for an UPDATE_FRAMEWORK, which would wait for itself.
func (c *queuedCall) awaitUpdates() {
	if c.updated != nil {
		<-c.updated
	}
}

// done removes the call from the queue. Later calls still wait for the earlier ones. It is idempotent.
func (c *queuedCall) done() {
	if c.left {
		return
	}
	c.left = true
	if c.previous == nil {
		c.finish()
		return
	}
	select {
	case <-c.previous:
		c.finish()
	default: // the call gave up while earlier calls were still in the queue
		go func() {
			<-c.previous
			c.finish()
		}()
	}
}

func (c *queuedCall) finish() {
	c.queues.mu.Lock()
	defer c.queues.mu.Unlock()
	if c.queues.last[c.key] == c {
		delete(c.queues.last, c.key)
	}
	close(c.finished)
}
