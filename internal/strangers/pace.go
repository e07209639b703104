package strangers

import (
	"context"
	"net"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/mezzo-cluster/mezzo/internal/turn"
)

// For each CPU, a listener with Budget.Paced works for up to turnsPerSource connections of one machine at a time, and turnsInTotal of all
// machines. Go runs goroutines in order, so Raft's heartbeats would otherwise wait behind thousands of TLS handshakes.
const turnsPerSource, turnsInTotal = 2, 8

// pause waits while all turns are taken. New connections then stay in the queue, where they have no deadline yet.
func (l *Listener) pause() {
	if l.budget.Paced {
		l.turns <- struct{}{}
		<-l.turns
	}
}

// awaitTurn waits in the lines of the connection's source and machine, and then in the short line of all. It reports whether the turn has come
// before the connection was closed. The turn lasts until the next Read, Write or Close, so a connection that waits for its client has none.
func (c *conn) awaitTurn() bool {
	l := c.of
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	l.mu.Lock()
	c.stopWaiting = cancel
	l.mu.Unlock()
	if c.closed.Load() {
		return false
	}
	c.crowds.add(c.host, 1)
	defer c.crowds.add(c.host, -1)
	done, err := l.sources.take(ctx, c.RemoteAddr().String(), c.host, cap(l.turns)/turnsInTotal*turnsPerSource)
	if err != nil {
		return false
	}
	select {
	case l.turns <- struct{}{}:
	case <-ctx.Done():
		done()
		return false
	}
	c.endsTurn.Store(&done)
	runtime.Gosched() // other work goes first, and other connections move from Go's queue into the lines
	if c.closed.Load() {
		c.endTurn() // Close may have come too early to end it, and TLS doesn't pass on a second Close
		return false
	}
	return true
}

// endTurn ends the connection's turn, if it has one. The budget doesn't call it when it closes a connection, because the work goes on.
func (c *conn) endTurn() {
	if done := c.endsTurn.Swap(nil); done != nil {
		<-c.of.turns
		(*done)()
	}
}

// EndPacing lets a connection run freely, although it isn't trusted yet; see Budget.Paced. It ignores connections of other listeners.
func EndPacing(c net.Conn) {
	if found := find(c); found != nil {
		found.paced.Store(false)
		found.endTurn()
	}
}

// YieldBySource returns a function that lets other work go first. Only atOnce connections per source wait in Go's run queue; the rest
// wait in the source's line. If ctx ends, the function just returns, and the caller's next step fails.
func YieldBySource(atOnce int) turn.Yield {
	var lines turn.Lines
	return func(ctx context.Context, c net.Conn) {
		_ = lines.Do(ctx, Source(c), atOnce, func() error { runtime.Gosched(); return nil })
	}
}

// ReadInTurns returns a turn.Listener whose connections take turns by Source when they read. Writes take turns by connection, because a
// proxy's event streams would otherwise fall behind while the server is busy. Set secure if TLS reads from the connections.
func ReadInTurns(l net.Listener, secure bool) net.Listener {
	return turn.Listener{Listener: l, TLS: secure, Reading: YieldBySource(runtime.GOMAXPROCS(0))}
}

// mostAwaitingTurn is how many connections of a source can wait for a turn before its Queue holds back the rest.
const mostAwaitingTurn = 32

// crowds counts the connections of a Queue that wait for a turn, by source. Without it, a burst from a proxy would be accepted faster than it's
// served, and the budget would close most of it.
type crowds struct {
	limit atomic.Pointer[Listener] // nil unless the Queue is below a budget with a Crowd

	mu      sync.Mutex
	waiting map[string]int
	large   int // how many sources have more than mostAwaitingTurn
}

// add does nothing if c is nil.
func (c *crowds) add(source string, n int) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waiting[source] > mostAwaitingTurn {
		c.large--
	}
	if c.waiting[source] += n; c.waiting[source] > mostAwaitingTurn {
		c.large++
	} else if c.waiting[source] == 0 {
		delete(c.waiting, source)
	}
}

func (c *crowds) isLarge(source string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.waiting[source] > mostAwaitingTurn
}

func (c *crowds) anyLarge() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.large > 0
}
