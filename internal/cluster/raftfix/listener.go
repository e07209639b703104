package raftfix

import (
	"encoding/json"
	"errors"
	"io"
	"net"
	"sync"
	"time"
)

// Listener passes a connection to Raft only after the peer's greeting has been accepted.
type Listener struct {
	net.Listener

	accepted chan net.Conn
	closed   chan struct{}
	once     sync.Once
}

// NewListener wraps a listener. It accepts nothing until Receive is called.
func NewListener(l net.Listener) *Listener {
	return &Listener{Listener: l, accepted: make(chan net.Conn), closed: make(chan struct{})}
}

// Receive calls the callback for each new connection, until Close is called. The callback must not block, and must
// close any connection that it doesn't successfully pass to Deliver.
func (l *Listener) Receive(greet func(net.Conn)) {
	for {
		switch conn, err := l.Listener.Accept(); {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil: // too many open files, for example
			time.Sleep(100 * time.Millisecond)
		default:
			greet(conn)
		}
	}
}

// Deliver passes a connection on to Raft. It returns false if the listener is closed.
func (l *Listener) Deliver(conn net.Conn) bool {
	select {
	case l.accepted <- conn:
		return true
	case <-l.closed:
		return false
	}
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.accepted:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *Listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

// maxGreeting is the maximum size of a greeting and of its answer, in bytes.
const maxGreeting = 1 << 20

// WriteGreeting sends v as JSON. It adds no trailing newline, because Raft would read the newline as its own data. The caller
// must write nothing more until the peer has answered. Otherwise, the peer's ReadGreeting could read past the greeting.
func WriteGreeting(conn net.Conn, v any) error {
	data, err := json.Marshal(v)
	if err == nil {
		_, err = conn.Write(data)
	}
	return err
}

// ReadGreeting decodes what WriteGreeting has sent.
func ReadGreeting(conn net.Conn, v any) error {
	return json.NewDecoder(io.LimitReader(conn, maxGreeting)).Decode(v)
}
