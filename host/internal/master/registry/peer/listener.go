package peer

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/raftfix"
)

// greetingTime is how long a new connection may take for the handshake and the greeting.
const greetingTime = 10 * time.Second

// Listener is a net.Listener for the connections that masters open for Raft.
type Listener struct {
	*raftfix.Listener

	key *Key
	log *slog.Logger

	mu     sync.Mutex
	warned time.Time
}

// NewListener wraps a TCP listener. It accepts nothing until Serve is called.
func NewListener(l net.Listener, key *Key, log *slog.Logger) *Listener {
	return &Listener{Listener: raftfix.NewListener(l), key: key, log: log}
}

// Serve answers greetings until Close. It calls greeted concurrently, and refuses the connection if that returns an error.
func (l *Listener) Serve(greeted func(Hello) (Status, error)) {
	l.Receive(func(raw net.Conn) { go l.serve(raw, greeted) })
}

func (l *Listener) serve(raw net.Conn, greeted func(Hello) (Status, error)) {
	conn, h := tls.Server(raw, l.key.tls), Hello{}
	_ = conn.SetDeadline(time.Now().Add(greetingTime))
	err := conn.Handshake() //nolint:noctx // the connection has a deadline
	if err == nil {
		err = raftfix.ReadGreeting(conn, &h)
	}
	if err == nil {
		var a answer
		if err = h.From.checkRelease(); err == nil {
			a.Status, err = greeted(h)
		}
		if err != nil {
			a.Refused = err.Error()
		}
		err = errors.Join(err, raftfix.WriteGreeting(conn, a), conn.SetDeadline(time.Time{}))
	}
	if err != nil {
		l.refused(raw, err)
	} else if h.Purpose == Raft && l.Deliver(conn) {
		return
	}
	_ = raw.Close()
}

// refused logs at most one failure a minute.
func (l *Listener) refused(conn net.Conn, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !errors.Is(err, io.EOF) && time.Since(l.warned) > time.Minute {
		l.warned = time.Now()
		l.log.Warn("refused a connection to raft_listen", "client", conn.RemoteAddr().String(), "reason", fmt.Sprintf("%.300s", err))
	}
}
