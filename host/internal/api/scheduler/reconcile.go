package scheduler

import (
	"context"
	"net/http"
	"slices"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/internal/api/change"
	"github.com/mezzo-cluster/mezzo/host/internal/api/stream"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// pageSize is how many tasks of a reconciliation are sent to the state machine at a time.
const pageSize = 200

// reconciler answers one subscription's large RECONCILE calls. It sends the answers a page at a time, as fast as the
// framework reads them. A framework might not read events until its call has returned, so the call returns at once. The
// framework's other calls don't wait for the pages. A reconciler is safe for concurrent use.
type reconciler struct {
	endpoint *Endpoint
	ctx      context.Context //nolint:containedctx // it's the subscription's context, which hold needs for memory accounting
	events   *stream.Stream
	who      auth.Principal

	mu      sync.Mutex
	waiting []master.Reconcile // a call without tasks means all tasks
	running bool
}

// isLarge reports whether a RECONCILE is about more than a page of tasks.
func isLarge(state *master.State, framework string, call *scheduler.Call_Reconcile) bool {
	n := len(call.GetTasks())
	if n == 0 {
		for range state.Tasks(framework) {
			if n++; n > pageSize {
				break
			}
		}
	}
	return n > pageSize
}

// reconcile is like send, for a large RECONCILE. It first sends the call to the state machine without any tasks. If the
// state machine accepts the call, the reconciler then sends the tasks in pages.
func (e *Endpoint) reconcile(r *http.Request, c caller, id master.StreamID, call *scheduler.Call_Reconcile) error {
	queued := e.queues.join(c.who.Name, c.framework, scheduler.Call_RECONCILE)
	defer queued.done()
	if err := e.Throttles.wait(r.Context(), c.principal, scheduler.Call_RECONCILE); err != nil {
		return err
	}
	err := e.Changes.Send(context.WithoutCancel(r.Context()), change.Change{
		Wait: queued.wait, Queued: queued.done,
		Event: func(reply master.ReplyID) master.Event {
			return master.Reconcile{Framework: c.framework, Stream: id, Reply: reply}
		},
	})
	if state, pages := e.Master.State(), e.streams.reconciler(id); err == nil && state != nil && pages != nil {
		pages.add(state, master.Reconcile{Framework: c.framework, Stream: id}, call.GetTasks())
	}
	return err
}

// add queues a call that the state machine has accepted.
func (r *reconciler) add(state *master.State, call master.Reconcile, tasks []*scheduler.Call_Reconcile_Task) {
	for _, t := range tasks {
		id := t.GetTaskId().GetValue()
		call.Tasks = append(call.Tasks, master.Asked{Task: id, Agent: t.GetAgentId().GetValue(), Known: state.Task(call.Framework, id) != nil})
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if call.Tasks == nil && slices.ContainsFunc(r.waiting, func(other master.Reconcile) bool { return other.Tasks == nil }) {
		return // a call for all tasks is already waiting, and its answer covers this call too
	}
	if r.hold(call.Tasks, 1) != nil {
		return
	}
	if r.waiting = append(r.waiting, call); !r.running {
		r.running = true
		go r.run()
	}
}

// hold counts the tasks' memory toward the subscription's admission limits. Pass a sign of 1 to add the memory, or -1 to release it.
func (r *reconciler) hold(tasks []master.Asked, sign int) error {
	const overhead = 64
	size := 0
	for _, t := range tasks {
		size += overhead + len(t.Task) + len(t.Agent)
	}
	return admit.From(r.ctx).Hold(int64(sign * size))
}

// run answers the waiting calls. It stops permanently if the subscription ends.
func (r *reconciler) run() {
	for {
		r.mu.Lock()
		if r.running = len(r.waiting) > 0; !r.running {
			r.mu.Unlock()
			return
		}
		call := r.waiting[0]
		r.waiting = slices.Delete(r.waiting, 0, 1)
		r.mu.Unlock()
		if r.answer(call) != nil {
			return
		}
	}
}

func (r *reconciler) answer(call master.Reconcile) error {
	tasks := call.Tasks
	if tasks == nil {
		state, err := r.endpoint.Changes.State()
		if err != nil {
			return err
		}
		for t := range state.Tasks(call.Framework) {
			tasks = append(tasks, master.Asked{Task: t.ID, Known: true})
		}
		if err := r.hold(tasks, 1); err != nil {
			return err
		}
	}
	for call.Tasks = range slices.Chunk(tasks, pageSize) {
		if err := r.send(call); err != nil {
			return err
		}
	}
	return r.hold(tasks, -1)
}

// send waits for the framework to catch up on its events. It then gives a page to the state machine and waits for the reply.
func (r *reconciler) send(page master.Reconcile) error {
	if err := r.events.Await(r.ctx); err != nil {
		return err
	}
	ticket, err := r.endpoint.Gate.Await(r.ctx, admit.Changes, r.who.Name, 0)
	if err != nil {
		return err
	}
	defer ticket.Done()
	return r.endpoint.Changes.Send(r.ctx, change.Change{Event: func(reply master.ReplyID) master.Event {
		page.Reply = reply
		return page
	}})
}
