package scheduler

import (
	"container/list"
	"context"
	"sync"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// callQueues keeps the calls of each framework in the order in which they arrived. Each call waits for its own
// authorization, which may take a while, but a REVIVE must never overtake the SUPPRESS before it.
type callQueues struct {
	mu  sync.Mutex
	all map[queueKey]*callQueue
}

// queueKey identifies a queue. Anybody can send a SUBSCRIBE with any framework's ID, so each principal has a queue of
// its own for a framework: nobody's calls wait for those of a stranger.
type queueKey struct{ principal, framework string }

func newCallQueues() *callQueues { return &callQueues{all: map[queueKey]*callQueue{}} }

// callQueue has the calls of a framework that aren't done.
type callQueue struct {
	calls   list.List // of *queuedCall
	updates int       // how many are UPDATE_FRAMEWORK calls
}

// queuedCall is a call's place in a queue.
type queuedCall struct {
	queues  *callQueues
	key     queueKey
	kind    scheduler.Call_Type
	place   *list.Element // nil unless it's in a queue
	first   chan struct{} // closed when all earlier calls are done; nil if there were none
	updated chan struct{} // closed when all earlier UPDATE_FRAMEWORK calls are done; nil if there were none
}

// join adds a call to the queue of a principal's framework. The caller must call done on the result. A new framework
// has no ID yet, so its call waits for nobody.
func (q *callQueues) join(principal, framework string, kind scheduler.Call_Type) *queuedCall {
	call := &queuedCall{queues: q, key: queueKey{principal, framework}, kind: kind}
	if framework == "" {
		return call
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	queue := q.all[call.key]
	if queue == nil {
		queue = &callQueue{}
		q.all[call.key] = queue
	} else {
		call.first = make(chan struct{})
	}
	if queue.updates > 0 {
		call.updated = make(chan struct{})
	}
	if kind == scheduler.Call_UPDATE_FRAMEWORK {
		queue.updates++
	}
	call.place = queue.calls.PushBack(call)
	return call
}

// wait waits until all earlier calls are done. It returns an error if ctx is done.
func (c *queuedCall) wait(ctx context.Context) error {
	if c.first != nil {
		select {
		case <-c.first:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// awaitUpdates waits until all earlier UPDATE_FRAMEWORK calls are done.
func (c *queuedCall) awaitUpdates() {
	if c.updated != nil {
		<-c.updated
	}
}

// done removes the call from the queue. Later calls still wait for the earlier ones. It is idempotent. The queue must keep nothing
// of the call: a client can send and cancel any number of calls while an earlier one waits.
func (c *queuedCall) done() {
	if c.place == nil {
		return
	}
	c.queues.mu.Lock()
	defer c.queues.mu.Unlock()
	queue := c.queues.all[c.key]
	wasFirst := queue.calls.Front() == c.place
	if c.kind == scheduler.Call_UPDATE_FRAMEWORK {
		queue.updates--
		c.endUpdate()
	}
	queue.calls.Remove(c.place)
	c.place = nil
	if queue.calls.Len() == 0 {
		delete(c.queues.all, c.key)
	} else if next, ok := queue.calls.Front().Value.(*queuedCall); ok && wasFirst {
		close(next.first)
	}
}

// endUpdate wakes the calls that wait for no other UPDATE_FRAMEWORK than c. The caller holds the lock.
func (c *queuedCall) endUpdate() {
	if c.updated != nil {
		select {
		case <-c.updated:
		default: // they also wait for an earlier one
			return
		}
	}
	for place := c.place.Next(); place != nil; place = place.Next() {
		next, _ := place.Value.(*queuedCall)
		close(next.updated)
		if next.kind == scheduler.Call_UPDATE_FRAMEWORK {
			return
		}
	}
}
