// Package listener provides the transport layer for all of Mezzo's servers: connection limits (total and per address), server-side
// TLS handshakes, TLS with a shared key, and a way to keep other programs off a port. Package admit and http.Server limit requests.
// The package imports only the standard library, x/sys, internal/sys/ownfolder, internal/server/reread and internal/sys/spawn.
package listener

import (
	"container/list"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"
)

const (
	// acceptPause is how long a listener waits after an error such as too many open files.
	acceptPause = 100 * time.Millisecond
	// warnAgain is the minimum time between a listener's warnings.
	warnAgain = 10 * time.Second
)

// PerAddress returns how many of a listener's connections one address can have. That's nearly all of them, because all
// clients may be behind one load balancer or NAT.
func PerAddress(connections int) int { return connections - connections/8 }

// Requests returns how many concurrent requests a server should allow (admit.Config.Open). The result is lower than
// PerAddress, so even if one principal has that many requests open, other clients at the same address can still connect.
func Requests(connections int) int { return connections * 3 / 4 }

// Limit returns a listener that allows at most the given number of connections, and at most PerAddress(connections)
// from one IP address. At either limit, a new connection replaces the one that has been idle the longest (see
// ConnState). If no connection is idle, the new one is closed. Accept fails only when the listener is closed.
func Limit(l net.Listener, connections int, log *slog.Logger) net.Listener {
	return &limited{Listener: l, most: connections, log: log, byAddress: map[netip.Addr]int{}}
}

type limited struct {
	net.Listener

	most   int
	log    *slog.Logger
	warned time.Time // when the last warning was logged; only Accept uses it

	mu        sync.Mutex
	open      int
	byAddress map[netip.Addr]int
	idle      list.List // of *conn, oldest first
}

// Accept implements net.Listener.
func (l *limited) Accept() (net.Conn, error) {
	for {
		raw, err := l.Listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil, err
		}
		if err != nil {
			l.warn("cannot accept connections", "error", err)
			time.Sleep(acceptPause)
			continue
		}
		c := &conn{Conn: raw, of: l}
		if tcp, ok := raw.RemoteAddr().(*net.TCPAddr); ok {
			c.from = tcp.AddrPort().Addr().Unmap()
		}
		replaced, ok := l.add(c)
		if replaced != nil {
			_ = replaced.Conn.Close()
		}
		if ok {
			limitUnsent(raw)
			return c, nil
		}
		l.warn("refused a connection: too many are open", "client", c.from, "limit", l.most, "limit_per_address", PerAddress(l.most))
		_ = raw.Close()
	}
}

// add counts a new connection, and reports whether it fits. It may evict an idle connection, which the caller must then close.
func (l *limited) add(c *conn) (replaced *conn, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if crowded := c.from.IsValid() && l.byAddress[c.from] >= PerAddress(l.most); crowded || l.open >= l.most {
		for e := l.idle.Front(); e != nil && replaced == nil; e = e.Next() {
			if idle, _ := e.Value.(*conn); !crowded || idle.from == c.from {
				replaced = idle
			}
		}
		if replaced == nil {
			return nil, false
		}
		l.remove(replaced)
	}
	l.open++
	l.byAddress[c.from]++
	return replaced, true
}

// remove stops counting a connection. It is idempotent. The caller holds the lock.
func (l *limited) remove(c *conn) {
	if c.removed {
		return
	}
	l.setIdle(c, false)
	c.removed = true
	l.open--
	if l.byAddress[c.from]--; l.byAddress[c.from] == 0 {
		delete(l.byAddress, c.from)
	}
}

// setIdle adds c to the idle list or removes it. The caller holds the lock.
func (l *limited) setIdle(c *conn, idle bool) {
	if c.idle != nil {
		l.idle.Remove(c.idle)
		c.idle = nil
	}
	if idle && !c.removed {
		c.idle = l.idle.PushBack(c)
	}
}

func (l *limited) warn(msg string, args ...any) {
	if time.Since(l.warned) > warnAgain {
		l.warned = time.Now()
		l.log.Warn(msg, append(args, "address", l.Addr().String())...)
	}
}

// ConnState is a hook for http.Server.ConnState. It tells Limit which connections are idle, meaning that they're
// waiting for a request's header. Any wrapper around the connections must have a NetConn method, as tls.Conn does.
func ConnState(c net.Conn, state http.ConnState) {
	for {
		switch layer := c.(type) {
		case *conn:
			layer.of.mu.Lock()
			layer.of.setIdle(layer, state == http.StateNew || state == http.StateIdle)
			layer.of.mu.Unlock()
			return
		case interface{ NetConn() net.Conn }:
			c = layer.NetConn()
		default:
			return
		}
	}
}

type conn struct {
	net.Conn

	of   *limited
	from netip.Addr // zero on a Unix socket
	// The listener's lock guards the fields below.
	idle    *list.Element
	removed bool
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.of.mu.Lock()
	c.of.remove(c)
	c.of.mu.Unlock()
	return c.Conn.Close()
}

// NetConn returns the underlying connection.
func (c *conn) NetConn() net.Conn { return c.Conn }

// CloseWrite half-closes the connection, so that a proxy can pass on an EOF.
func (c *conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
