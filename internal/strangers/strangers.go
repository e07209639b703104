// Package strangers limits the memory that clients take before they have shown credentials, and after they have hung up. It also keeps
// a flood of connections from delaying others. It imports only the standard library, x/sys and turn.
package strangers

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/turn"
)

// Budget estimates memory, in bytes.
type Budget struct {
	// A connection takes Each, and PerByte for each byte that was read from it.
	Each, PerByte int
	// Total is for all connections that aren't trusted.
	Total int
	// Once a connection has sent something, it costs an extra Begun, plus an extra Parsed for each byte (see WeighHandshake), but at least
	// Reserved in all. These extras don't count against the host, which may just have long certificates.
	Begun, Parsed, Reserved int
	// TLS adds the rest of an unfinished record to these extras. TLS reserves room for a whole record as soon as it has the first five bytes.
	TLS bool
	// Longest limits how many bytes a client can send before it's trusted. 0 means no limit.
	Longest int
	// New connections wait while there are Crowd others that are recent or making progress; 0 means they never wait. Otherwise, slow clients
	// in a burst would push out each other's connections and keep starting over. If the crowd is from a few sources, a Queue lets the
	// others pass.
	Crowd int
	// Paced makes connections wait for a turn after each Read, until Trust or EndPacing. It's for ports where a few bytes cause much work,
	// as in a TLS handshake. Each Source has its own line. Only one goroutine may read from a connection at a time.
	Paced bool
	// Bursts spares hosts that have just opened many connections; see burstShare. Don't combine it with Begun, Parsed, Reserved or TLS,
	// because a host could then take much more than its share.
	Bursts bool
}

// modest is how many times Budget.Each an honest host may need for signing in.
const modest = 8

// A host is in a burst if all its connections are in the newer half of the memory in use, and take no more than 1/burstShare of it. Browsers
// and proxies open many at once. If those were closed first, idle connections from many addresses would lock them out.
const burstShare = 8

// Limit returns a listener that keeps to a budget. It closes the oldest connections of the host that takes the most, so that no
// host can lock out the others. If all hosts are modest, it goes by age and size: one machine can have many addresses, and
// take less with each than an honest client does. For the same reason, it can spare a burst; see Budget.Bursts.
func Limit(l net.Listener, b Budget) *Listener {
	return &Listener{Listener: l, budget: b, hosts: Usage{}, turns: make(chan struct{}, turnsInTotal*runtime.GOMAXPROCS(0))}
}

// Listener is a listener with a budget.
type Listener struct {
	net.Listener

	budget  Budget
	sources Lines         // see awaitTurn
	turns   chan struct{} // that are in progress
	queued  atomic.Bool   // a Queue asks holdsBack before it returns a connection

	mu      sync.Mutex
	used    int
	conns   list.List // oldest first
	hosts   Usage
	trusted time.Time // when a connection was last trusted
	// lingering is how many of conns are closed; see conn.Close. They aren't part of a crowd, because waiting doesn't help them.
	lingering int
	garbage   int64 // see Garbage
	added     int64 // how many times a connection was added to conns
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	for l.holdsBackAll() {
		time.Sleep(2 * time.Millisecond)
	}
	l.pause()
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	from, _ := raw.RemoteAddr().(sourceAddr)
	c := &conn{Conn: raw, of: l, host: Source(raw), socket: from.socket, crowds: from.crowds}
	if from.crowds != nil && l.budget.Crowd > 0 {
		from.crowds.limit.Store(l)
		l.queued.Store(true)
	}
	c.setUnknown(true)
	c.paced.Store(l.budget.Paced)
	c.doubt()
	c.addGarbage(0)
	return c, nil
}

// charge must be called with the lock.
func (l *Listener) charge(c *conn, bytes int) {
	c.used += bytes
	l.hosts[c.host].used += bytes
	l.used += bytes
}

// forget must be called with the lock.
func (l *Listener) forget(c *conn) {
	if c.place == nil {
		return
	}
	l.hosts.Remove(c.host, c.place, c.used)
	l.used -= c.used + c.extra
	c.used, c.read, c.extra = 0, 0, 0
	if c.lingers {
		l.lingering--
	}
	l.conns.Remove(c.age)
	c.place = nil
}

func (l *Listener) trim() {
	for c := l.excess(l.budget.Total); c != nil; c = l.excess(l.budget.Total) {
		c.abort()
	}
}

// CloseOne closes the connection that the budget would end next, and reports whether there was one.
func (l *Listener) CloseOne() bool {
	c := l.excess(0)
	if c != nil {
		c.abort()
	}
	return c != nil
}

// excess returns the next connection to close if they take more than total, or nil.
func (l *Listener) excess(total int) *conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.used <= total {
		return nil
	}
	c := l.nextToClose()
	l.forget(c)
	return c
}

// nextToClose returns the oldest connection of the largest host that is neither modest nor in a burst, or else the costliest. It must be
// called with the lock.
func (l *Listener) nextToClose() *conn {
	least, burst, older := modest*l.budget.Each, 0, 0
	if l.budget.Bursts {
		burst, older = l.used/burstShare, l.used/2
	}
	var next *conn
	if own := l.hosts.Largest(max(least, burst)); own != nil {
		next, _ = own.Front().Value.(*conn)
		return next
	}
	for age := l.conns.Front(); older > 0; age = age.Next() {
		c, _ := age.Value.(*conn)
		if used := l.hosts.Of(c.host); used > least {
			next, least = c, used
		}
		older -= c.used + c.extra
	}
	if next == nil {
		return l.costliest()
	}
	return next
}

// costliest returns the connection with the largest product of size and age, where age is counted in new connections. By age alone, a few
// dozen large handshakes would push out a client during one round trip. It must be called with the lock.
func (l *Listener) costliest() *conn {
	next, _ := l.conns.Front().Value.(*conn)
	// Size doesn't matter if only file descriptors are short. And a stale connection must go, because nobody waits for a crowd that has one.
	if l.used <= l.budget.Total || time.Since(next.since) >= patience {
		return next
	}
	var squares, most float64
	for age := l.conns.Front(); age != nil; age = age.Next() {
		c, _ := age.Value.(*conn)
		size := float64(c.used + c.extra)
		squares += size * size
	}
	for age := l.conns.Front(); age != nil; age = age.Next() {
		c, _ := age.Value.(*conn)
		size := float64(c.used + c.extra)
		// A connection counts as no larger than the average of the others, weighted by memory. Otherwise, a flood of small ones would
		// push out a client with long certificates.
		others := (squares - size*size) / max(1, float64(l.used)-size)
		if cost := min(size, others) * float64(l.added-c.order); cost > most {
			next, most = c, cost
		}
	}
	return next
}

type conn struct {
	net.Conn

	of     *Listener
	host   string
	socket *net.TCPConn // nil unless the connection came through a Queue
	closed atomic.Bool  // set with the listener's lock; the socket may still be open, see Close

	crowds   *crowds // nil unless the connection came through a Queue
	paced    atomic.Bool
	endsTurn atomic.Pointer[func()] // nil between turns

	// The listener's lock protects the rest. place is nil while the connection is trusted.
	place *list.Element // among those of its host
	age   *list.Element // among all
	since time.Time
	order int64 // Listener.added before it was added
	used  int
	read  int // bytes
	extra int // what it takes besides used; see Budget.Begun
	held  int // see Hold
	// records is used only with Budget.TLS.
	records turn.Records
	garbage int64 // its part of Listener.Garbage
	known   bool  // it has been trusted at least once
	// lingers is set if Close has left the socket open.
	lingers bool
	// Both are called when the connection is closed, unless they are nil; see ConnContext and awaitTurn.
	cancel, stopWaiting context.CancelFunc
}

// setUnknown tells the Queue, if there is one, whether the client has yet to show credentials.
func (c *conn) setUnknown(unknown bool) {
	if from, ok := c.RemoteAddr().(sourceAddr); ok {
		from.unknown.Store(unknown)
	}
}

func (c *conn) doubt() {
	l := c.of
	defer l.trim()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !c.closed.Load() {
		l.add(c)
	}
}

// add counts a connection toward the budget, unless it counts already. It must be called with the lock.
func (l *Listener) add(c *conn) {
	if c.place != nil {
		return
	}
	c.place, c.age, c.since = l.hosts.Add(c.host, c, 0), l.conns.PushBack(c), time.Now()
	c.order, l.added = l.added, l.added+1
	l.charge(c, l.budget.Each+c.held)
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	if c.endTurn(); c.closed.Load() {
		return 0, net.ErrClosed
	}
	n, err := c.Conn.Read(b)
	if c.closed.Load() {
		return 0, net.ErrClosed
	}
	l := c.of
	l.mu.Lock()
	counts := c.place != nil
	if counts {
		c.count(b[:n])
	}
	tooLong := l.budget.Longest > 0 && c.read > l.budget.Longest
	l.mu.Unlock()
	if tooLong {
		return 0, fmt.Errorf("the client has sent more than %d bytes before it was authenticated", l.budget.Longest)
	}
	if counts {
		l.trim()
	}
	if err == nil && c.paced.Load() && !c.awaitTurn() {
		return 0, net.ErrClosed
	}
	if counts {
		c.addGarbage(n) // only now, because the work comes after the wait
	}
	return n, err
}

// Write implements net.Conn.
func (c *conn) Write(b []byte) (int, error) {
	if c.endTurn(); c.closed.Load() {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(b)
}

// CloseWrite lets a proxy pass on the end of one direction, and keep the other one open. It works only for connections from a Queue.
func (c *conn) CloseWrite() error {
	if c.socket == nil {
		return errors.ErrUnsupported
	}
	return c.socket.CloseWrite()
}

// count charges for bytes that were read. It must be called with the lock.
func (c *conn) count(data []byte) {
	if len(data) == 0 {
		return
	}
	l := c.of
	l.charge(c, len(data)*l.budget.PerByte)
	if c.read += len(data); l.budget.TLS {
		c.records.Count(data)
	}
	extra := max(l.budget.Reserved, l.budget.Begun+WeighHandshake(c.read)*l.budget.Parsed+c.records.Missing())
	c.extra, l.used = extra, l.used+extra-c.extra
}

// Close implements net.Conn. It doesn't wait. If the client has yet to take much of what was written, the socket stays open and counts toward the
// budget until then. Otherwise, the kernel would keep the data for minutes, for any number of clients that don't read.
func (c *conn) Close() error {
	defer c.endTurn() // after markClosed; see awaitTurn
	lingers := hasBacklog(c.socket)
	l := c.of
	l.mu.Lock()
	first := c.markClosed()
	if first && lingers {
		l.add(c)
		c.lingers, l.lingering = true, l.lingering+1
	} else if first {
		l.forget(c)
	}
	l.mu.Unlock()
	switch {
	case !first:
		return net.ErrClosed
	case !lingers:
		return c.Conn.Close()
	}
	_ = c.socket.SetDeadline(time.Now()) // ends reads and writes; after a shutdown, CloseAbandoned would think that the client is gone
	go c.linger()
	l.trim()
	return nil
}

// markClosed reports whether the connection was still open. It must be called with the lock.
func (c *conn) markClosed() bool {
	if c.cancel != nil {
		c.cancel()
	}
	if c.stopWaiting != nil {
		c.stopWaiting()
	}
	return !c.closed.Swap(true)
}

// maxLinger is how long a client has to take the rest of the data after Close.
const maxLinger = 5 * time.Minute

// linger closes the socket once the client has taken the data, or the time is up.
func (c *conn) linger() {
	defer c.abort()
	for began := time.Now(); hasBacklog(c.socket) && time.Since(began) < maxLinger; {
		time.Sleep(min(10*time.Millisecond+time.Since(began), time.Second))
	}
}

// abort closes the socket at once. If the client has yet to take much of the data, that data is dropped.
func (c *conn) abort() {
	c.of.mu.Lock()
	c.markClosed()
	c.of.forget(c)
	c.of.mu.Unlock()
	if hasBacklog(c.socket) {
		_ = c.socket.SetLinger(0) // fails only if the socket is closed
	}
	_ = c.Conn.Close()
}

// find returns the connection of a Limit that is below some layers such as TLS, or nil.
func find(c net.Conn) *conn {
	for {
		layer, ok := c.(interface{ NetConn() net.Conn })
		if !ok {
			found, _ := c.(*conn)
			return found
		}
		c = layer.NetConn()
	}
}

// Trust takes a connection out of its listener's budget, until doubt is called, and ends its pacing for good. It ignores nil, and connections of other listeners.
func Trust(c net.Conn) (doubt func()) {
	found := find(c)
	if found == nil {
		return func() {}
	}
	EndPacing(found)
	found.setUnknown(false)
	found.of.mu.Lock()
	defer found.of.mu.Unlock()
	if !found.closed.Load() {
		found.of.forget(found)
	}
	found.of.trusted = time.Now()
	found.of.garbage -= found.garbage
	found.garbage, found.known = 0, true
	return found.doubt
}

// Hold records how many bytes a connection uses beyond its budget's estimate. They count whenever the connection isn't trusted. Hold
// ignores connections of other listeners.
func Hold(c net.Conn, bytes int) {
	found := find(c)
	if found == nil {
		return
	}
	l := found.of
	defer l.trim()
	l.mu.Lock()
	defer l.mu.Unlock()
	if found.place != nil {
		l.charge(found, bytes-found.held)
	}
	found.held = bytes
}

type connKey struct{}

// ConnContext is for an http.Server. The context ends when the connection is closed, which a server notices only after a
// request's body.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	if found := find(c); found != nil {
		found.of.mu.Lock()
		defer found.of.mu.Unlock()
		if ctx, found.cancel = context.WithCancel(ctx); found.closed.Load() {
			found.cancel()
		}
	}
	return context.WithValue(ctx, connKey{}, c)
}

// TrustRequest is Trust for a context from ConnContext.
func TrustRequest(ctx context.Context) (doubt func()) {
	c, _ := ctx.Value(connKey{}).(net.Conn)
	return Trust(c)
}
