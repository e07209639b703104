package relay

import (
	"errors"
	"net"
	"sync"
)

// sendBuffer limits the unread data in a connection, which the kernel charges to the agent. Linux allows twice this amount.
const sendBuffer = 16 << 10

// listener merges the sockets of all principals. Each socket sends one connection at a time on a shared channel, which
// serves senders in order, so the sockets take turns. A flood of connections only fills the backlog of the flooded socket.
type listener struct {
	address net.Addr
	next    chan accepted
	done    chan struct{}
	once    sync.Once
}

type accepted struct {
	conn net.Conn
	err  error
}

// feed passes a socket's connections to l, until the socket or l is closed. The connections report the key as their remote host.
func (l *listener) feed(key string, socket *net.UnixListener) {
	from := &net.UnixAddr{Net: "unix", Name: net.JoinHostPort(key, "0")}
	for {
		conn, err := socket.AcceptUnix()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		next := accepted{err: err}
		if err == nil {
			_ = conn.SetWriteBuffer(sendBuffer) // fails only if the connection is gone
			next.conn = &keyedConn{UnixConn: conn, from: from}
		}
		select {
		case l.next <- next:
		case <-l.done:
			if err == nil {
				_ = conn.Close()
			}
			return
		}
	}
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case a := <-l.next:
		return a.conn, a.err
	case <-l.done:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.once.Do(func() { close(l.done) })
	return nil
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return l.address }

// keyedConn reports its socket's key as the remote host, so that per-host limits apply to each principal.
type keyedConn struct {
	*net.UnixConn // not a plain net.Conn, because the server needs the file descriptor to detect a hangup

	from net.Addr
}

// RemoteAddr implements net.Conn.
func (c *keyedConn) RemoteAddr() net.Addr { return c.from }
