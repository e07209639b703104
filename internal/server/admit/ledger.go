package admit

import (
	"math"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// ledger holds the totals of all accounts. It leaves out requests canceled to shed load, because their memory is about to be freed.
type ledger struct {
	bytes int64
	open  int
	// size is the ledger's capacity when it was last measured.
	size     int64
	measured time.Time
}

// enter adds a new ticket to its account. If a limit is then exceeded, enter sheds either the new ticket or another one.
func (g *Gate) enter(t *Ticket, cost int64) {
	a := t.account
	a.users++
	t.listed = a.tickets.PushBack(t)
	if t.request {
		a.open, g.open = a.open+1, g.open+1
	}
	if cost > g.config.Memory {
		g.shed(t, tooLarge(cost, g.config.Memory))
	} else if g.config.Open > 0 && g.open > g.config.Open {
		most := g.largest(a, func(a *account) int64 { return int64(a.open) })
		g.shed(most.newest(requestsOf), tooManyOpen(g.config.Open))
	}
	if t.request {
		g.hold(t, Overhead)
	}
}

// book adds bytes, which may be negative, to a ticket, its account and the ledger.
func (g *Gate) book(t *Ticket, bytes int64) {
	if t.listed != nil {
		t.bytes, t.account.bytes, g.bytes = t.bytes+bytes, t.account.bytes+bytes, g.bytes+bytes
	}
}

// hold charges t for memory that's already allocated. If the ledger overflows, hold sheds the largest account's largest requests.
func (g *Gate) hold(t *Ticket, bytes int64) {
	g.book(t, bytes)
	for bytes > 0 && t.listed != nil && !g.fits(0) {
		g.shedLargest(g.largest(t.account, bytesOf))
	}
}

// makeRoom cancels requests of the largest account until t's cost fits in the ledger, and reports whether it fits. It gives up
// once the largest account holds no more than the given minimum, or no more than t's own account would hold after admitting t.
func (g *Gate) makeRoom(t *Ticket, least int64) bool {
	for t.cost > 0 && !g.fits(t.cost) {
		most := g.largest(t.account, bytesOf)
		if most.bytes <= max(least, t.account.bytes+t.cost) {
			return false
		}
		g.shedLargest(most)
	}
	return true
}

func (g *Gate) shedLargest(a *account) {
	g.shed(a.newest(func(t *Ticket) int64 { return t.bytes }), outOfMemory(g.size))
}

// shed ends a ticket's context, and takes it off the ledger.
func (g *Gate) shed(t *Ticket, why *Refusal) {
	g.stats.of(t).Refused[why.Reason]++
	g.unlist(t)
	t.cancel(why)
}

func (g *Gate) unlist(t *Ticket) {
	if t.listed == nil {
		return
	}
	g.book(t, -t.bytes)
	t.account.tickets.Remove(t.listed)
	if t.listed = nil; t.request {
		t.account.open, g.open = t.account.open-1, g.open-1
	}
}

func requestsOf(t *Ticket) int64 {
	if t.request {
		return 1
	}
	return 0
}

func bytesOf(a *account) int64 { return a.bytes }

// largest returns the account for which the amount function is highest. In a tie, it prefers the given account.
func (g *Gate) largest(own *account, amount func(*account) int64) *account {
	for _, a := range g.accounts {
		if amount(a) > amount(own) {
			own = a
		}
	}
	return own
}

// newest returns the account's ticket with the highest amount. In a tie, the newest ticket wins.
func (a *account) newest(amount func(*Ticket) int64) (most *Ticket) {
	for e := a.tickets.Back(); e != nil; e = e.Prev() {
		if t := e.Value.(*Ticket); most == nil || amount(t) > amount(most) { //nolint:forcetypeassert // the list holds only tickets
			most = t
		}
	}
	return most
}

func (g *Gate) fits(bytes int64) bool {
	least := g.config.Memory / 8
	if g.bytes+bytes <= least {
		return true
	}
	if time.Since(g.measured) > 100*time.Millisecond {
		g.size, g.measured = min(max(g.bytes+headroom()/2, least), g.config.Memory), time.Now()
	}
	return g.bytes+bytes <= g.size
}

// headroom returns how far the live heap is below GOMEMLIMIT. It's negative if the heap is above.
func headroom() int64 {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	return min(debug.SetMemoryLimit(-1), math.MaxInt64/2) - int64(live[0].Value.Uint64()) //nolint:gosec // a heap size fits in an int64
}
