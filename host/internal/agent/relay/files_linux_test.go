package relay

import (
	"errors"
	"log/slog"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// The socket must refuse file descriptors. Otherwise, the agent would have to close the ones that a task sends, and the
// task could make that close block forever by locking a pipe.
func TestExecutorSocketTakesNoFiles(t *testing.T) {
	t.Parallel()
	c := Config{Folder: t.TempDir(), Shared: filepath.Join(t.TempDir(), "s"), Control: RefuseFiles, Log: slog.New(slog.DiscardHandler)}
	sockets, err := Open(c)
	if err != nil {
		t.Fatal(err)
	}
	defer sockets.Close()
	path, err := sockets.Socket("mallory")
	if err != nil {
		t.Fatal(err)
	}
	task, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err == nil {
		defer syscall.Close(task)
		err = syscall.Connect(task, &syscall.SockaddrUnix{Name: path})
	}
	if err != nil {
		t.Fatal(err)
	}
	var want error = syscall.EPERM
	if _, err := syscall.GetsockoptInt(task, syscall.SOL_SOCKET, unix.SO_PASSRIGHTS); err != nil {
		want = nil // older kernels can't refuse file descriptors, but the socket must still work
	}
	send := func(when string) {
		if err := syscall.Sendmsg(task, []byte("x"), syscall.UnixRights(2), nil, 0); !errors.Is(err, want) {
			t.Errorf("%s it's accepted: %v, want %v", when, err, want)
		}
	}
	send("before")
	conn, err := sockets.Listener().Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	send("after")
}
