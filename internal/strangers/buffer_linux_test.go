package strangers

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"time"
)

// connect returns both ends of a connection through a Queue and a budget for one connection. The client has a tiny receive buffer.
func connect(t *testing.T) (l *Listener, client, server net.Conn) {
	t.Helper()
	raw, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l = Limit(Queue(raw, func() int { return 10 }), Budget{Each: 1, Total: 1})
	t.Cleanup(func() { _ = l.Close() })
	d := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 1) })
	}}
	if client, err = d.Dial("tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if server, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = client.Close(), server.Close() })
	return l, client, server
}

const response = 24 << 10

func respond(t *testing.T, server net.Conn) {
	t.Helper()
	if _, err := server.Write(make([]byte, response)); err != nil {
		t.Fatal(err)
	}
}

// The kernel must not keep responses for connections that no budget counts.
func TestUnreadResponsesCount(t *testing.T) {
	t.Parallel()
	for name, before := range map[string]func(net.Conn){
		"open":               func(net.Conn) {},
		"closed":             func(c net.Conn) { _ = c.Close() },
		"closed twice":       func(c net.Conn) { _, _ = c.Close(), c.Close() },
		"trusted and closed": func(c net.Conn) { Trust(c); _ = c.Close() },
		"closed and trusted": func(c net.Conn) { _ = c.Close(); Trust(c) },
	} {
		l, client, server := connect(t)
		respond(t, server)
		if before(server); !l.CloseOne() {
			t.Errorf("%s: the connection doesn't count", name)
		}
		if n, err := io.Copy(io.Discard, client); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("%s: the kernel has kept the response: got %d bytes and %v", name, n, err)
		}
	}
}

func TestSlowClientGetsWholeResponse(t *testing.T) {
	t.Parallel()
	l, client, server := connect(t)
	respond(t, server)
	read := make(chan error)
	go func() {
		_, err := server.Read(make([]byte, 1))
		read <- err
	}()
	if err := server.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := server.Write([]byte("x")); err == nil || !errors.Is(<-read, net.ErrClosed) {
		t.Error("the server can still use the connection")
	}
	if n, err := io.Copy(io.Discard, client); n != response || err != nil {
		t.Errorf("got %d bytes and %v", n, err)
	}
	for !errors.Is(server.SetDeadline(time.Time{}), net.ErrClosed) {
		time.Sleep(time.Millisecond)
	}
	if l.CloseOne() {
		t.Error("the connection still counts")
	}
}

// Otherwise, a client could send a long body, and then fill a buffer of megabytes with data that the server doesn't read.
func TestReceiveBufferDoesNotGrow(t *testing.T) {
	t.Parallel()
	_, client, server := connect(t)
	const body = 32 << 20
	go client.Write(make([]byte, body)) //nolint:errcheck // the server would miss the data
	if _, err := io.CopyN(io.Discard, server, body); err != nil {
		t.Fatal(err)
	}
	raw, _ := find(server).socket.SyscallConn()
	_ = raw.Control(func(fd uintptr) {
		if size, err := syscall.GetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF); err != nil || size > 2*mostUnread {
			t.Errorf("the buffer has %d bytes: %v", size, err)
		}
	})
}
