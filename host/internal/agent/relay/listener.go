package relay

import (
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"
)

// The kernel charges the agent for what it has written to a Unix socket until the client reads it or hangs up, even if the agent has closed
// its end. The agent can't discard that data. So it keeps watching such connections, and accepts no new ones while a principal has too many.
const (
	// sendBuffer limits the unread data in a connection. Linux allows twice this amount.
	sendBuffer = 16 << 10
	// mostUnread is how many of a principal's closed connections can have unread data before its new ones must wait.
	mostUnread = 256
)

// listener merges the sockets of all principals. They take turns: each offers one connection at a time, and a channel serves its senders
// in order. So a flood fills only the queue of its own socket.
type listener struct {
	address net.Addr
	next    chan accepted
	done    chan struct{}
	once    sync.Once
	log     *slog.Logger

	mu     sync.Mutex
	unread map[string]int // how many closed connections have unread data, by key
}

type accepted struct {
	conn net.Conn
	err  error
}

// feed passes a socket's connections to l, until the socket or l is closed. key names the socket.
func (l *listener) feed(key string, socket *net.UnixListener) {
	from := &net.UnixAddr{Net: "unix", Name: net.JoinHostPort(key, "0")}
	for l.awaitReaders(key) {
		conn, err := socket.AcceptUnix()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		next := accepted{err: err}
		if err == nil {
			_ = conn.SetWriteBuffer(sendBuffer) // fails only if the connection is gone
			next.conn = &keyedConn{UnixConn: conn, of: l, key: key, from: from}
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

// addUnread adds n to a socket's count of closed connections with unread data, and returns the new count.
func (l *listener) addUnread(key string, n int) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unread[key] += n; l.unread[key] == 0 {
		delete(l.unread, key)
	}
	return l.unread[key]
}

// awaitReaders waits until a socket may take a new connection. It returns false if l is closed first.
func (l *listener) awaitReaders(key string) bool {
	full := func() bool { return l.addUnread(key, 0) >= mostUnread }
	warning := time.AfterFunc(time.Minute, func() {
		l.log.Warn("a principal's executors can't connect until they read or close their old connections", "socket", key)
	})
	defer warning.Stop()
	return l.waitWhile(full)
}

// waitWhile returns true once the condition is false, or false if l is closed first.
func (l *listener) waitWhile(condition func() bool) bool {
	for pause := time.Millisecond; condition(); pause = min(2*pause, time.Second) {
		select {
		case <-time.After(pause):
		case <-l.done:
			return false
		}
	}
	return true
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

// keyedConn has its socket's key as the remote host, so that limits for each host apply to each principal.
type keyedConn struct {
	*net.UnixConn // the server needs its descriptor to see that a client has hung up

	of      *listener
	key     string
	from    net.Addr
	closing sync.Once
}

// Close implements net.Conn. It doesn't wait. If the client has left data unread, the descriptor stays open until that is gone.
func (c *keyedConn) Close() error {
	err := net.ErrClosed
	c.closing.Do(func() {
		_, _ = c.CloseWrite(), c.CloseRead() // first, so that nothing is written after the check
		if !hasUnread(c.UnixConn) {
			err = c.UnixConn.Close()
			return
		}
		err = nil
		c.of.addUnread(c.key, 1)
		go func() {
			c.of.waitWhile(func() bool { return hasUnread(c.UnixConn) })
			_ = c.UnixConn.Close()
			c.of.addUnread(c.key, -1)
		}()
	})
	return err
}

// RemoteAddr implements net.Conn.
func (c *keyedConn) RemoteAddr() net.Addr { return c.from }
