package raftfix

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"strings"
)

// LogWriter writes the Raft library's log lines ("2026-01-02T… [INFO]  raft: message: k=v") to a log, without
// their time stamps.
type LogWriter struct{ Log *slog.Logger }

func (w LogWriter) Write(p []byte) (int, error) {
	for line := range bytes.Lines(p) {
		w.line(strings.TrimSpace(string(line)))
	}
	return len(p), nil
}

func (w LogWriter) line(s string) {
	level := slog.LevelInfo
	if _, rest, ok := strings.Cut(s, "["); ok {
		name, text, found := strings.Cut(rest, "]")
		if found {
			s = strings.TrimPrefix(strings.TrimSpace(text), "raft: ")
			level = levelOf(name)
			if slices.ContainsFunc(routine, func(begin string) bool { return strings.HasPrefix(s, begin) }) {
				level = slog.LevelDebug
			}
		}
	}
	if s != "" {
		w.Log.Log(context.Background(), level, "raft", "event", s)
	}
}

// routine has the beginnings of Raft's warnings that are part of every start or election, or that the store reports only once.
var routine = []string{
	"heartbeat timeout reached, starting election: last-leader-addr= ", "no known peers", "rejecting ", "failed to make requestVote",
	"failed to contact:", "failed to heartbeat", "failed to appendEntries", "failed to get previous log", "appendEntries rejected",
	"failed to get log: index=1 ", "previous log term mis-match", "skipping application of old log", "raft-net: failed to decode", "raft-net: failed to flush",
}

func levelOf(name string) slog.Level {
	switch name {
	case "ERROR":
		return slog.LevelError
	case "WARN":
		return slog.LevelWarn
	case "INFO":
		// These messages are only useful for debugging elections.
		return slog.LevelDebug
	}
	return slog.LevelDebug
}
