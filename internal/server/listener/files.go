package listener

import (
	"cmp"
	"log/slog"
)

const (
	// fewFiles is the recommended minimum for the limit on open files.
	fewFiles = 4096
	// Upper limits on connections, however high the file limit is. Legitimate clients never need more.
	mostAgents = 100_000
	mostHTTP   = 10_000
	mostRaft   = 4096
)

// WarnOfFewFiles logs a warning if the limit on open files is low.
func WarnOfFewFiles(log *slog.Logger) {
	if n := OpenFiles(); n < fewFiles {
		log.Warn("low limit on open files, which also limits connections: raise it with ulimit -n, or LimitNOFILE in a systemd unit",
			"limit", n, "recommended", fewFiles)
	}
}

// HTTPConnections returns the default limit of a daemon's HTTP connections.
func HTTPConnections() int { return min(OpenFiles()*3/8, mostHTTP) }

// MasterHTTPConnections returns a master's limit on HTTP connections. It caps the configured value to leave file descriptors for agents.
func MasterHTTPConnections(configured int) int {
	return min(cmp.Or(configured, HTTPConnections()), OpenFiles()*3/4)
}

// RaftConnections returns how many file descriptors a master reserves for raft_listen, mostly for peers that aren't authenticated yet.
func RaftConnections(files int) int { return min(files/16, mostRaft) }

// AgentConnections returns a master's limit on agent connections. Agents get the file descriptors that aren't set aside
// for HTTP clients, other masters, the registry, plugins and the log.
func AgentConnections(configuredHTTP int, raft bool) int {
	left := OpenFiles() - MasterHTTPConnections(configuredHTTP) - min(OpenFiles(), fewFiles)/8
	if raft {
		left -= RaftConnections(OpenFiles())
	}
	return min(left, mostAgents)
}

// ExecutorConnections returns the connection limit of an agent's executor sockets. The limit saves file descriptors for the HTTP port.
func ExecutorConnections() int { return HTTPConnections() / 2 }
