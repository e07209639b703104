//go:build linux

package relay

import (
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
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
	c := Config{Folder: filepath.Join(dir, "all"), Log: slog.New(slog.DiscardHandler)}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	open := func() *Set {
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

// openIn returns a Set without relays, in a new folder that contains the shared socket's folder.
func openIn(t *testing.T, folder string) *Set {
	t.Helper()
	dir, err := os.MkdirTemp("", "relay") // a short path
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	c := Config{Folder: filepath.Join(dir, folder), Shared: filepath.Join(dir, "shared"), Log: slog.New(slog.DiscardHandler)}
	if err := os.Mkdir(c.Shared, 0o711); err != nil {
		t.Fatal(err)
	}
	s, err := Open(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// A principal whose queue is full doesn't block other principals, or the executors of an earlier release. The agent can tell them apart.
func TestFullSocket(t *testing.T) {
	t.Parallel()
	s := openIn(t, "all")
	flooded, err := s.Socket("mallory")
	if err != nil {
		t.Fatal(err)
	}
	for err == nil {
		var conn net.Conn
		if conn, err = net.Dial("unix", flooded); err == nil {
			_ = conn.Close()
		}
	}
	own, err := s.Socket("shop")
	if err != nil {
		t.Fatal(err)
	}
	for key, path := range map[string]string{keyOf("shop"): own, everybody: filepath.Join(s.config.Shared, socketName)} {
		client, err := net.Dial("unix", path)
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		for host := ""; host != key; {
			conn, err := s.Listener().Accept()
			if err != nil {
				t.Fatal(err)
			}
			if _, ok := conn.(syscall.Conn); !ok {
				t.Fatal("the agent can't see whether the client has hung up")
			}
			host, _, _ = net.SplitHostPort(conn.RemoteAddr().String())
			_ = conn.Close()
		}
	}
}

// An executor that is launched while the agent stops can reach the next agent.
func TestSocketAfterClose(t *testing.T) {
	t.Parallel()
	s := openIn(t, "all")
	s.Close()
	path, err := s.Socket("shop")
	if err != nil {
		t.Fatal(err)
	}
	if s, err = Open(s.config); err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	conn, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.Close()
}

// Executors still get a socket if the folder leaves no room for a random name.
func TestLongFolder(t *testing.T) {
	t.Parallel()
	s := openIn(t, strings.Repeat("x", max(1, 60-len(os.TempDir()))))
	if path, err := s.Socket("shop"); err != nil || filepath.Dir(path) != s.config.Shared {
		t.Errorf("the socket is %s: %v", path, err)
	}
}

// The kernel charges the agent for what a client hasn't read, so each connection has only a small buffer.
func TestUnreadDataIsLimited(t *testing.T) {
	t.Parallel()
	s := openIn(t, "all")
	path, err := s.Socket("shop")
	if err != nil {
		t.Fatal(err)
	}
	client, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	conn, err := s.Listener().Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	raw, _ := conn.(syscall.Conn).SyscallConn()
	_ = raw.Control(func(fd uintptr) {
		if n, err := syscall.Write(int(fd), make([]byte, 1<<20)); err != nil || n > 64<<10 {
			t.Errorf("the connection holds %d bytes: %v", n, err)
		}
	})
}
