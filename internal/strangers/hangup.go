package strangers

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// hangupCheck is how often CloseAbandoned looks at the connections.
const hangupCheck = 5 * time.Second

// CloseAbandoned returns a listener that closes each connection 5 to 10 seconds after its client has hung up, if it still has unread
// bytes. l must return raw connections, or be a Queue. It works only on Linux.
//
// While a server handles a request, it doesn't read the bytes that follow, so it doesn't notice a hangup. With splice, each of those bytes can
// keep a task's huge page in use after the task has ended. Clients that are still connected can wait as long as they like. So can those that
// half-close the connection, once their request has been read.
func CloseAbandoned(l net.Listener) net.Listener {
	return &watchingListener{Listener: l, conns: map[*watchedConn]bool{}}
}

type watchingListener struct {
	net.Listener

	mu       sync.Mutex
	conns    map[*watchedConn]bool
	checking bool // a check is due
}

// Accept implements net.Listener.
func (l *watchingListener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &watchedConn{Conn: raw, of: l}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conns[c] = true; !l.checking {
		l.checking = true
		time.AfterFunc(hangupCheck, l.check)
	}
	return c, nil
}

func (l *watchingListener) check() {
	l.mu.Lock()
	conns := slices.Collect(maps.Keys(l.conns))
	l.checking = len(conns) > 0
	l.mu.Unlock()
	if len(conns) == 0 {
		return
	}
	closing := closingClients(addrPort(l.Addr()).Port())
	for _, c := range conns {
		before := c.gone
		if c.gone = isAbandoned(c.Conn, closing[ends{addrPort(c.RemoteAddr()), addrPort(c.LocalAddr())}]); !c.gone || !before {
			continue
		}
		if tcp, ok := c.Conn.(interface{ SetLinger(seconds int) error }); ok {
			_ = tcp.SetLinger(0) // a reset also frees what the client's socket hasn't sent
		}
		_ = c.Close()
	}
	time.AfterFunc(hangupCheck, l.check)
}

// ends identifies a TCP connection.
type ends struct{ client, server netip.AddrPort }

// addrPort returns the zero value if a isn't a TCP address.
func addrPort(a net.Addr) netip.AddrPort {
	tcp, ok := a.(interface{ AddrPort() netip.AddrPort })
	if !ok {
		return netip.AddrPort{}
	}
	at := tcp.AddrPort()
	return netip.AddrPortFrom(at.Addr().Unmap().WithZone(""), at.Port())
}

type watchedConn struct {
	net.Conn

	of   *watchingListener
	gone bool // it was abandoned at the last check
}

// Close implements net.Conn.
func (c *watchedConn) Close() error {
	c.of.mu.Lock()
	delete(c.of.conns, c)
	c.of.mu.Unlock()
	return c.Conn.Close()
}
