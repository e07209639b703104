package daemon

import (
	"cmp"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/strangers"
)

const (
	// fewFiles is the recommended minimum for the limit on open files.
	fewFiles = 4096
	// acceptPause is how long a listener waits after an error such as too many open files.
	acceptPause = 100 * time.Millisecond
	// Beyond so many connections, a listener serves strangers rather than clients, however many files there are.
	mostAgents = 100_000
	mostHTTP   = 10_000
	mostRaft   = 4096
	// sayAgain is how long a repeated warning of a listener is held back.
	sayAgain = 10 * time.Second
)

// These are the listeners' memory budgets for connections that aren't serving a known client. A stranger can fill all of them at once.
// Counting garbage, the daemon then grows by almost twice their sum. That must stay below 200 MB.
const (
	spareMemory     = 48 << 20 // each HTTP listener
	agentHandshakes = 40 << 20
	raftHandshakes  = 8 << 20
)

// warnOfFewFiles logs a warning if the limit on open files is low.
func warnOfFewFiles(log *slog.Logger) {
	if n := openFiles(); n < fewFiles {
		log.Warn("low limit on open files, which also limits connections: raise it with ulimit -n, or LimitNOFILE in a systemd unit",
			"limit", n, "recommended", fewFiles)
	}
}

// httpConnections returns the default limit of a daemon's HTTP connections.
func httpConnections() int { return min(openFiles()*3/8, mostHTTP) }

// masterHTTPConnections returns the limit of a master, which leaves some files for agents.
func masterHTTPConnections(c *config.Master) int {
	return min(cmp.Or(c.MaxHTTPConnections, httpConnections()), openFiles()*3/4)
}

// raftConnections returns the limit of raft_listen. Masters need only a few connections; the rest is room for strangers.
func raftConnections(c *config.Master) int {
	if c.RaftListen == "" {
		return 0
	}
	return RaftConnections(openFiles())
}

// RaftConnections returns how many file descriptors a master reserves for raft_listen.
func RaftConnections(files int) int { return min(files/16, mostRaft) }

// agentConnections returns the files that are left after HTTP clients, other masters, and a reserve for the registry, plugins and the log.
func agentConnections(c *config.Master) int {
	return min(openFiles()-masterHTTPConnections(c)-raftConnections(c)-min(openFiles(), fewFiles)/8, mostAgents)
}

// limitAgents limits the listener for agents. With TLS, unfinished handshakes make room for new connections: strangers could
// otherwise take all that the limit on open files allows. Sources also take turns, because each request that the master passes on to an
// agent needs a new connection.
func limitAgents(l net.Listener, most int, secure bool, log *slog.Logger) net.Listener {
	limited := &limitedListener{Listener: l, most: int64(most), log: log}
	if !secure {
		return limited
	}
	limited.Listener = strangers.ProxyQueue(l, limited.unused) // tunnels carry downloads
	budget := strangers.Handshakes(agentHandshakes)
	budget.Crowd = 800 // this many fit into the budget; after a failover, thousands of agents connect at once
	return limitHandshakes(limited, budget)
}

// limitMasters limits the listener for other masters in the same way. Sources also take turns, because an election needs new connections,
// and masters don't wait long for them.
func limitMasters(l net.Listener, most int, log *slog.Logger) net.Listener {
	limited := &limitedListener{most: int64(most), log: log}
	limited.Listener = strangers.PeerQueue(l, limited.unused)
	return limitHandshakes(limited, strangers.Handshakes(raftHandshakes))
}

func limitHandshakes(limited *limitedListener, budget strangers.Budget) net.Listener {
	handshakes := strangers.Limit(limited, budget)
	limited.room = handshakes.CloseOne
	return handshakes
}

// connectionsOn returns the limit of an HTTP listener. An agent serves the sockets for executors in addition to its port, so they get less.
func connectionsOn(l net.Listener) int {
	if l.Addr().Network() == "unix" {
		return httpConnections() / 2
	}
	return httpConnections()
}

// limitedListener limits the number of open connections. It logs why it rejects connections, and continues after
// errors.
type limitedListener struct {
	net.Listener

	most int64
	// room closes an idle connection and reports whether there was one. It may be nil.
	room func() bool
	log  *slog.Logger
	open atomic.Int64
	said time.Time // when the last warning was logged; only for Accept
}

// Accept implements net.Listener.
func (l *limitedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return nil, err
		case err != nil:
			l.warn("cannot accept connections", "error", err)
			time.Sleep(acceptPause)
		case l.open.Load() >= l.most && (l.room == nil || !l.room()):
			l.warn("refused a connection: too many are open", "open", l.most)
			_ = conn.Close()
		default:
			l.open.Add(1)
			return &countedConn{Conn: conn, closed: func() { l.open.Add(-1) }}, nil
		}
	}
}

// unused returns how many more connections fit.
func (l *limitedListener) unused() int { return int(l.most - l.open.Load()) }

func (l *limitedListener) warn(msg string, args ...any) {
	if time.Since(l.said) > sayAgain {
		l.said = time.Now()
		l.log.Warn(msg, append(args, "address", l.Addr().String())...)
	}
}

// countedConn calls closed once when it is closed.
type countedConn struct {
	net.Conn

	once   sync.Once
	closed func()
}

// Close implements net.Conn.
func (c *countedConn) Close() error {
	err := c.Conn.Close()
	c.once.Do(c.closed)
	return err
}
