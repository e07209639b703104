package daemon

import (
	"cmp"
	"log/slog"
	"net"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/admit"
	"github.com/mezzo-cluster/mezzo/internal/listener"
)

const (
	// fewFiles is the recommended minimum for the limit on open files.
	fewFiles = 4096
	// Beyond so many connections, a listener serves strangers rather than clients, however many files there are.
	mostAgents = 100_000
	mostHTTP   = 10_000
	mostRaft   = 4096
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

// executorConnections returns the limit of an agent's sockets for executors. It serves them in addition to its port, so they get less.
func executorConnections() int { return httpConnections() / 2 }

// connectionsOn returns the default limit of an HTTP listener.
func connectionsOn(l net.Listener) int {
	if l.Addr().Network() == "unix" {
		return executorConnections()
	}
	return httpConnections()
}

// newGate returns the gate of a daemon whose listeners each allow at least so many HTTP connections.
func newGate(connections int) *admit.Gate {
	c := admit.Defaults()
	c.Open = listener.Requests(connections)
	return admit.New(c)
}
