package transport

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

// asStranger runs something on a thread that belongs to another user, and ends that thread.
func asStranger(t *testing.T, do func()) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Fatal("this needs root, to act as another user")
	}
	done := make(chan syscall.Errno)
	go func() {
		runtime.LockOSThread() // for good, so that the thread ends with the goroutine
		const stranger = 65534
		_, _, errno := syscall.RawSyscall(syscall.SYS_SETRESUID, stranger, stranger, stranger)
		if errno == 0 {
			do()
		}
		done <- errno
	}()
	if errno := <-done; errno != 0 {
		t.Fatal(errno)
	}
}

// openFolder is a folder that everybody may use, unlike that of a master's socket.
func openFolder(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "mezzo-test-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	if err := os.Chmod(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestStrangersCannotPoseAsAgents(t *testing.T) {
	t.Parallel()
	path := filepath.Join(openFolder(t), "agents", "socket")
	l, err := ListenSocket(path, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	asStranger(t, func() {
		if conn, err := net.Dial("unix", path); err == nil {
			_ = conn.Close()
			t.Error("another user can enter the socket's folder")
		}
	})
	if err := os.Chmod(filepath.Dir(path), 0o777); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(path, 0o777); err != nil {
		t.Fatal(err)
	}
	accepted := make(chan net.Conn, 2)
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			accepted <- conn
		}
	}()
	asStranger(t, func() {
		conn, err := net.Dial("unix", path)
		if err != nil {
			t.Errorf("connect as another user: %v", err)
			return
		}
		_ = conn.SetDeadline(time.Now().Add(20 * time.Second))
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("reading from a refused connection: %v", err)
		}
	})
	own, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer own.Close()
	_ = (<-accepted).Close()
	if len(accepted) > 0 {
		t.Error("another user's connection was accepted")
	}
}

// While a master is down, anyone may listen on its port and name a socket of their own.
func TestStrangersCannotPoseAsMasters(t *testing.T) {
	t.Parallel()
	path := filepath.Join(openFolder(t), "socket")
	var l net.Listener
	asStranger(t, func() {
		var err error
		if l, err = net.Listen("unix", path); err != nil {
			t.Error(err)
		}
	})
	if l == nil {
		return
	}
	defer l.Close()
	if err := connection(t, &config.Agent{}, SocketPrefix+path); err == nil || !strings.Contains(err.Error(), "runs as user 65534") {
		t.Errorf("connecting to another user's socket: %v", err)
	}
}
