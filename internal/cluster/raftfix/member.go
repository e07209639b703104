package raftfix

import (
	"context"
	"log/slog"
	"strings"

	"github.com/hashicorp/raft"
)

// Address returns a member's address in Raft's configuration, ID@HOST:PORT. A new member can reuse an old member's host and port,
// but it lacks the old member's votes and log entries. So the address includes the ID, which keeps Raft from confusing the two.
func Address(id, hostPort string) raft.ServerAddress {
	return raft.ServerAddress(id + "@" + hostPort)
}

// SplitAddress returns the parts of an Address.
func SplitAddress(a raft.ServerAddress) (id, hostPort string) {
	id, hostPort, _ = strings.Cut(string(a), "@")
	return id, hostPort
}

// HostPort returns the host:port in an Address, or "" if the member has never had a host:port.
func HostPort(a raft.ServerAddress) string {
	_, hostPort := SplitAddress(a)
	return hostPort
}

// Find returns the member with the given ID, and reports whether it was found.
func Find(members []raft.Server, id raft.ServerID) (raft.Server, bool) {
	for _, m := range members {
		if m.ID == id {
			return m, true
		}
	}
	return raft.Server{}, false
}

// Config returns Raft's default settings, except that a removed member keeps running. level is the minimum log level, such as "WARN".
func Config(id string, log *slog.Logger, level string) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(id)
	c.LogOutput, c.LogLevel = LogWriter{Log: log}, level
	c.ShutdownOnRemove = false
	return c
}

// Await waits for a future, or until ctx ends. It needs ctx because Raft never completes futures that are still queued when Raft stops.
func Await(ctx context.Context, f raft.Future) error {
	result := make(chan error, 1)
	go func() { result <- f.Error() }()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Compact takes a snapshot to shorten the log whenever it receives from the channel, until ctx ends. Raft's automatic
// snapshots aren't enough, because Raft counts entries rather than bytes, and can take minutes to check the count.
func Compact(ctx context.Context, r *raft.Raft, due <-chan struct{}) {
	for ctx.Err() == nil {
		select {
		case <-due:
			_ = Await(ctx, r.Snapshot()) // Raft logs errors
		case <-ctx.Done():
		}
	}
}
