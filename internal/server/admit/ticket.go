package admit

import (
	"container/list"
	"context"
)

// Ticket stands for an admitted request. Hold is safe for concurrent use; call the other methods from one goroutine at a time. A nil
// Ticket has no limits.
type Ticket struct {
	gate    *Gate
	account *account
	request bool            // the ticket came from Admit, not Await
	ctx     context.Context //nolint:containedctx // the ticket is the request's lifetime
	cancel  context.CancelCauseFunc

	// The gate's lock guards the fields below.
	class          Class
	width          int   // number of seats (concurrency slots) that the request needs
	cost           int64 // bytes that aren't charged yet
	bytes          int64
	seated, done   bool
	listed, queued *list.Element // the ticket's entries in account.tickets and flow.queue
	ready          chan struct{}
}

type ticketKey struct{}

// From returns the ticket that ctx carries, or nil if there is none.
func From(ctx context.Context) *Ticket {
	t, _ := ctx.Value(ticketKey{}).(*Ticket)
	return t
}

// Context returns the request's context. It's canceled by Done, or when the request is shed. After shedding, its cause is a *Refusal.
func (t *Ticket) Context() context.Context { return t.ctx }

// Hold counts bytes that the request has allocated, such as a decoded call or unread events, toward the gate's memory limit.
// A negative number releases bytes. Hold never waits: at the limit, it cancels requests of the principal that holds the most
// memory. If this request is canceled that way, Hold returns the refusal.
func (t *Ticket) Hold(bytes int64) error {
	if t == nil || t.gate == nil {
		return nil
	}
	t.gate.mu.Lock()
	defer t.gate.mu.Unlock()
	if t.gate.hold(t, bytes); bytes < 0 {
		t.gate.dispatch()
	}
	if t.listed == nil {
		return context.Cause(t.ctx)
	}
	return nil
}

// Seated returns the request's class, and reports whether the request currently holds seats (concurrency slots).
func (t *Ticket) Seated() (Class, bool) {
	if t == nil || t.gate == nil {
		return 0, false
	}
	t.gate.mu.Lock()
	defer t.gate.mu.Unlock()
	return t.class, t.seated
}

// Spare reports whether requests would use at most half of the memory limit after adding bytes. Check it before an optional allocation.
func (t *Ticket) Spare(bytes int64) bool {
	if t == nil || t.gate == nil {
		return true
	}
	t.gate.mu.Lock()
	defer t.gate.mu.Unlock()
	return t.gate.fits(t.gate.bytes + 2*bytes)
}

// Pause frees the request's seats (concurrency slots). Call it before a long wait, such as for the client. It is idempotent.
func (t *Ticket) Pause() {
	if t == nil || t.gate == nil {
		return
	}
	t.gate.mu.Lock()
	defer t.gate.mu.Unlock()
	t.gate.leaveSeats(t)
	t.gate.dispatch()
}

// Resume frees the request's seats (concurrency slots), then waits for one in class c, behind the principal's other requests. This lets a
// long response take turns with others, and lets a call change its class once it's decoded. Resume fails only if the Context has ended.
func (t *Ticket) Resume(c Class) error {
	if t == nil || t.gate == nil {
		return nil
	}
	t.gate.mu.Lock()
	t.gate.leaveSeats(t)
	t.gate.dispatch()
	t.class, t.width = c, 1
	return t.gate.wait(t, false)
}

// Done ends the request. It is idempotent.
func (t *Ticket) Done() {
	if t == nil {
		return
	}
	t.cancel(nil)
	g := t.gate
	if g == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if t.done {
		return
	}
	t.done = true
	g.leaveSeats(t)
	g.unlist(t)
	if t.account.users--; t.account.users == 0 {
		delete(g.accounts, t.account.key)
		g.spare = t.account
	}
	g.dispatch()
}

// flow returns the ticket's flow. The caller holds the gate's lock.
func (t *Ticket) flow() *flow {
	f := &t.account.flows[t.class]
	if *f == nil {
		*f = &flow{}
	}
	return *f
}
