package balancer

import (
	"errors"
	"io"
	"net"
	"net/http"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// After an upgrade, httputil.ReverseProxy ends the whole tunnel unless it can close only one direction.
func TestTunnelsCanBeHalfClosed(t *testing.T) {
	t.Parallel()
	received := make(chan string)
	client := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		var rest []byte
		if half, ok := conn.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
			rest, _ = io.ReadAll(io.LimitReader(conn, 4))
		} else {
			conn.Close()
		}
		received <- string(rest)
	})("GET / HTTP/1.1\r\nHost: web\r\n\r\n")
	_, _ = io.ReadAll(client)
	_, _ = io.WriteString(client, "more")
	if got := <-received; got != "more" {
		t.Errorf("the server got %q after it had stopped sending", got)
	}
}

// A connection that ends in the usual way keeps its port for a minute. Only a tunnel needs that, to deliver the rest of its data.
func TestConnectionsToInstancesAreReset(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for _, tunnel := range []bool{false, true} {
		conn, err := newBalancer("").dial(t.Context(), "tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		instance, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		sent := 0
		if half, ok := conn.(interface{ CloseWrite() error }); ok && tunnel {
			_ = conn.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
			sent, _ = conn.Write(make([]byte, 16<<20)) // until the buffers are full
			_ = half.CloseWrite()
		}
		conn.Close()
		got, err := io.Copy(io.Discard, instance)
		if instance.Close(); got != int64(sent) || errors.Is(err, syscall.ECONNRESET) == tunnel {
			t.Errorf("tunnel is %t: the instance got %d of %d bytes, and then %v", tunnel, got, sent, err)
		}
	}
}

// If dialing is canceled just as it succeeds, the dialer closes the connection itself.
func TestCanceledConnectionsAreReset(t *testing.T) {
	t.Parallel()
	d, linger := dialer(), &unix.Linger{}
	control := d.Control
	d.Control = func(network, address string, socket syscall.RawConn) error {
		if control != nil {
			_ = control(network, address, socket)
		}
		_ = socket.Control(func(fd uintptr) { linger, _ = unix.GetsockoptLinger(int(fd), unix.SOL_SOCKET, unix.SO_LINGER) })
		return errors.New("don't connect")
	}
	if _, _ = d.Dial("tcp", "127.0.0.1:1"); *linger != (unix.Linger{Onoff: 1}) {
		t.Errorf("before the socket connects, SO_LINGER is %+v", *linger)
	}
}

// fixedBuffers reports which of a socket's buffers the kernel can't grow.
func fixedBuffers(t *testing.T, fd int) (send, receive bool) {
	t.Helper()
	flags, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK)
	if err != nil {
		t.Fatal(err)
	}
	return flags&unix.SOCK_SNDBUF_LOCK != 0, flags&unix.SOCK_RCVBUF_LOCK != 0
}

func TestBuffersForInstancesCantGrow(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	conn, err := newBalancer("").dial(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	tcp, _ := conn.(upstream)
	raw, _ := tcp.SyscallConn()
	_ = raw.Control(func(fd uintptr) {
		if send, receive := fixedBuffers(t, int(fd)); !send || !receive {
			t.Errorf("the send buffer is fixed: %t; the receive buffer: %t", send, receive)
		}
	})
}

func TestBuffersForClientsCantGrow(t *testing.T) {
	t.Parallel()
	client := serve(t, func(http.ResponseWriter, *http.Request) {})("GET / HTTP/1.1\r\nHost: web\r\n\r\n")
	if _, err := client.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	is := func(a net.Addr, end func(int) (unix.Sockaddr, error), fd int) bool {
		found, _ := end(fd)
		at, ok := found.(*unix.SockaddrInet4)
		return ok && a.String() == (&net.TCPAddr{IP: at.Addr[:], Port: at.Port}).String()
	}
	for fd := range 1 << 16 { // handlers can't reach the socket
		if is(client.LocalAddr(), unix.Getpeername, fd) && is(client.RemoteAddr(), unix.Getsockname, fd) {
			if _, receive := fixedBuffers(t, fd); !receive {
				t.Error("the receive buffer can grow")
			}
			return
		}
	}
	t.Error("the server has no socket for the client")
}
