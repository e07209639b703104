//go:build linux

package relay

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
)

// A principal keeps its socket across restarts, until it has had no executors for two sweeps.
func TestSocketsLastWhileUsed(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("", "relay") // a short path
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	c := Config{Folder: filepath.Join(dir, "all"), InitPath: filepath.Join(dir, "init"), Log: slog.New(slog.DiscardHandler)}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(os.WriteFile(c.InitPath, []byte("#!/bin/sh\nread end; exit 0"), 0o700))
	open := func() *Set {
		_, err := c.Upstream()
		must(err)
		s, err := Open(c)
		must(err)
		return s
	}
	s := open()
	socket := func(principal string) string {
		path, err := s.Socket(principal)
		must(err)
		return path
	}
	busy, idle := socket("busy"), socket("idle")
	for _, stays := range []bool{true, false} {
		s.Sweep([]string{"busy"})
		if _, err := os.Stat(idle); (err == nil) != stays {
			t.Errorf("the unused socket should exist: %v, but: %v", stays, err)
		}
	}
	s.Close()
	s = open()
	if again := socket("busy"); again != busy {
		t.Errorf("after a restart, the socket is %s, not %s", again, busy)
	}
	s.Sweep(nil)
	s.Sweep(nil)
	s.Close()
	if _, err := os.Stat(c.Folder); err == nil {
		t.Error("the folder is left")
	}
}
