package admit

import (
	"container/list"
	"context"
	"sync"
	"time"
)

// Gate admits requests. It is safe for concurrent use. A nil Gate admits everything.
type Gate struct {
	config Config

	mu       sync.Mutex
	classes  [classes]class
	accounts map[accountKey]*account
	spare    *account // an empty account to reuse, because most accounts last for only one request
	ledger
	stats stats
}

type class struct {
	// taken is the number of seats in use. It can briefly exceed the limit, because a new principal gets its share without waiting.
	taken int
	// active counts the flows that have seats or wait for some.
	active int
	// waiting lists the flows that have queued requests. They take turns.
	waiting list.List
}

// accountKey identifies an account. For a client that hasn't signed in, name is its address, and stranger is set
// so that the address can't collide with a principal's name.
type accountKey struct {
	name     string
	stranger bool
}

// account tracks the requests that one principal has in flight.
type account struct {
	key     accountKey
	bytes   int64
	open    int
	tickets list.List      // the account's tickets, oldest first; shed tickets are removed
	users   int            // number of tickets that aren't done
	flows   [classes]*flow // by class; each flow is nil until it's first used
}

// flow tracks one principal's requests in one class.
type flow struct {
	seats  int
	wide   int           // number of running requests that hold more than one seat
	queue  list.List     // of *Ticket
	place  *list.Element // the flow's entry in class.waiting
	active bool
}

// New returns a Gate.
func New(c Config) *Gate { return &Gate{config: c, accounts: map[accountKey]*account{}} }

// Admit waits until a request may run. The cost is how many bytes the request will hold, usually its body's length. It fails
// with a *Refusal or context.Cause(ctx). On success, the caller must switch to the ticket's Context, and call Done at the end.
func (g *Gate) Admit(ctx context.Context, c Class, principal string, cost int64) (*Ticket, error) {
	return g.admit(ctx, c, principal, cost, true)
}

// Await is like Admit, but for a message on an open connection. It has no time limit, because refusing the message
// would mean closing the connection. The message doesn't count as an open request. Await doesn't guarantee each
// principal its share of seats: once a class uses twice its seat limit, every new message waits.
func (g *Gate) Await(ctx context.Context, c Class, principal string, cost int64) (*Ticket, error) {
	return g.admit(ctx, c, principal, cost, false)
}

func (g *Gate) admit(ctx context.Context, c Class, principal string, cost int64, request bool) (*Ticket, error) {
	t := &Ticket{gate: g, class: c, request: request}
	t.ctx, t.cancel = context.WithCancelCause(context.WithValue(ctx, ticketKey{}, t))
	if g == nil {
		return t, nil
	}
	g.mu.Lock()
	t.account = g.accountOf(accountKey{principal, c == Strangers})
	g.enter(t, cost)
	t.cost, t.width = cost, 1+int(min(cost/seatBytes, int64(g.config.Seats[c]*3/8))) // the cap leaves seats free even if two huge requests run
	if err := g.wait(t, request); err != nil {
		t.Done()
		return nil, err
	}
	return t, nil
}

func (g *Gate) accountOf(key accountKey) *account {
	if g.accounts[key] == nil {
		if g.spare == nil {
			g.spare = &account{}
		}
		g.spare.key = key
		g.accounts[key], g.spare = g.spare, nil
	}
	return g.accounts[key]
}

// wait blocks until the ticket gets its seats and its memory. The caller holds the lock, and wait releases it.
func (g *Gate) wait(t *Ticket, impatient bool) error {
	if t.ctx.Err() != nil {
		g.mu.Unlock()
		return context.Cause(t.ctx)
	}
	c, f := &g.classes[t.class], t.flow()
	c.setActive(f, true)
	if f.queue.Len() == 0 && g.start(t) {
		g.mu.Unlock()
		return nil
	}
	ready, began, count := make(chan struct{}), time.Now(), g.stats.of(t)
	count.Waiting++
	t.ready, t.queued = ready, f.queue.PushBack(t)
	if f.place == nil {
		f.place = c.waiting.PushBack(f)
	}
	if f.wide > 0 {
		g.dispatch()
	}
	g.mu.Unlock()

	g.await(t, ready, impatient)

	g.mu.Lock()
	defer g.mu.Unlock()
	count.Waiting, count.Waits, count.Waited = count.Waiting-1, count.Waits+1, count.Waited+time.Since(began)
	if t.queued != nil {
		if t.ctx.Err() == nil {
			g.shed(t, timedOut(t.class))
		}
		g.dequeue(t)
		g.dispatch()
	}
	return context.Cause(t.ctx)
}

// await blocks until a queued ticket starts, times out or is canceled.
func (g *Gate) await(t *Ticket, ready <-chan struct{}, impatient bool) {
	second := time.NewTicker(time.Second)
	defer second.Stop()
	for waited := time.Second; ; waited += time.Second {
		select {
		case <-ready:
			return
		case <-t.ctx.Done():
			return
		case <-second.C:
		}
		if impatient && waited >= MaxWait {
			return
		}
		g.mu.Lock()
		if t.queued != nil && t.cost > 0 && t == t.flow().next() { // waiting hasn't freed enough memory, so try canceling other requests
			g.makeRoom(t, 0)
			g.dispatch()
		}
		g.mu.Unlock()
	}
}

// start tries to reserve a ticket's seats and memory, and reports whether it succeeded. The ticket's flow must be active.
func (g *Gate) start(t *Ticket) bool {
	c, f, seats := &g.classes[t.class], t.flow(), g.config.Seats[t.class]
	free := c.taken+t.width <= seats || c.taken == 0
	ownShare := t.class != Strangers && (f.seats == 0 || f.seats+t.width <= seats/c.active)
	if !t.request && c.taken >= 2*seats { // thousands of agents can send at once, and each is a principal that would get a share
		ownShare = false
	}
	if !free && !ownShare || !g.makeRoom(t, g.config.Memory/4) {
		return false
	}
	g.book(t, t.cost)
	t.cost, t.seated = 0, true
	c.taken, f.seats = c.taken+t.width, f.seats+t.width
	f.wide += min(t.width-1, 1)
	return true
}

// dispatch starts waiting requests. Among the flows whose next request can start, the one with the fewest seats goes first.
func (g *Gate) dispatch() {
	for i := range g.classes {
		for g.startNext(&g.classes[i]) {
		}
	}
}

func (g *Gate) startNext(c *class) bool {
	var fewest *flow
	for e := c.waiting.Front(); e != nil; e = e.Next() {
		f := e.Value.(*flow) //nolint:forcetypeassert // the list holds only *flow values
		if t := f.next(); (fewest == nil || f.seats < fewest.seats) && (t.cost == 0 || g.fits(t.cost)) {
			if fewest = f; f.seats == 0 {
				break
			}
		}
	}
	if fewest == nil {
		return false
	}
	t := fewest.next()
	if !g.start(t) {
		return false
	}
	c.waiting.MoveToBack(fewest.place)
	g.dequeue(t)
	close(t.ready)
	return true
}

func (g *Gate) dequeue(t *Ticket) {
	c, f := &g.classes[t.class], t.flow()
	f.queue.Remove(t.queued)
	if t.queued = nil; f.queue.Len() == 0 {
		c.waiting.Remove(f.place)
		f.place = nil
		c.setActive(f, f.seats > 0)
	}
}

func (g *Gate) leaveSeats(t *Ticket) {
	if c, f := &g.classes[t.class], t.flow(); t.seated {
		t.seated, c.taken, f.seats = false, c.taken-t.width, f.seats-t.width
		f.wide -= min(t.width-1, 1)
		c.setActive(f, f.seats > 0 || f.queue.Len() > 0)
	}
}

func (c *class) setActive(f *flow, active bool) {
	switch {
	case active && !f.active:
		c.active++
	case !active && f.active:
		c.active--
	}
	f.active = active
}

// next returns the request that should start next, usually the oldest. A large request may be a slow upload, so while
// one is running, the flow's small requests go ahead of its large ones.
//
//nolint:forcetypeassert // the queue holds only *Ticket values
func (f *flow) next() *Ticket {
	for e := f.queue.Front(); e != nil && f.wide > 0; e = e.Next() {
		if t := e.Value.(*Ticket); t.width == 1 {
			return t
		}
	}
	return f.queue.Front().Value.(*Ticket)
}
