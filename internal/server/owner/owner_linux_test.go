package owner

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"syscall"
	"testing"
)

const stranger = 4711

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func listen(t *testing.T, address string) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

// dialerOf returns a dialer whose sockets belong to a user.
func dialerOf(t *testing.T, uid int) *net.Dialer {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Fatal("the test needs root")
	}
	return &net.Dialer{Control: func(_, _ string, c syscall.RawConn) (err error) {
		return errors.Join(c.Control(func(fd uintptr) { err = syscall.Fchown(int(fd), uid, uid) }), err)
	}}
}

func TestWhoIsServed(t *testing.T) {
	t.Setenv("SUDO_UID", "4712")
	for _, address := range []string{"127.0.0.1:0", "127.1.2.3:0", "[::1]:0"} {
		t.Run(address, func(t *testing.T) {
			s := &httptest.Server{Listener: listen(t, address), Config: &http.Server{
				Handler:     http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}),
				ConnContext: func(ctx context.Context, _ net.Conn) context.Context { return ctx },
			}}
			Protect(s.Config, s.Listener, slog.New(slog.DiscardHandler))
			s.Start()
			defer s.Close()
			for uid, want := range map[int]int{0: http.StatusOK, 4712: http.StatusOK, stranger: http.StatusForbidden} {
				client := http.Client{Transport: &http.Transport{DialContext: dialerOf(t, uid).DialContext}}
				response := must(client.Get(s.URL))
				if response.Body.Close(); response.StatusCode != want {
					t.Errorf("user %d got status %d, want %d", uid, response.StatusCode, want)
				}
			}
		})
	}
}

// The kernel lists a closed socket as root's.
func TestClientThatHasLeftIsRefused(t *testing.T) {
	l := listen(t, "127.0.0.1:0")
	for _, linger := range []int{-1, 0} {
		client := must(dialerOf(t, stranger).Dial("tcp", l.Addr().String())).(*net.TCPConn)
		_ = client.SetLinger(linger)
		client.Close()
		c := must(l.Accept())
		_, _ = io.ReadAll(c)
		if err := checkPeer(c); !errors.Is(err, errNoPeer) {
			t.Errorf("with linger %d, got %v, want errNoPeer", linger, err)
		}
		c.Close()
	}
}

func TestPortOfAResetConnectionSaysNothing(t *testing.T) {
	l := listen(t, "127.0.0.1:0")
	first := must(dialerOf(t, stranger).Dial("tcp", l.Addr().String())).(*net.TCPConn)
	c := must(l.Accept())
	defer c.Close()
	_ = first.SetLinger(0)
	first.Close()
	_, _ = io.ReadAll(c)
	root := net.Dialer{LocalAddr: first.LocalAddr()}
	defer must(root.Dial("tcp", l.Addr().String())).Close()
	if err := checkPeer(c); !errors.Is(err, errNoPeer) {
		t.Errorf("got %v, want errNoPeer", err)
	}
}

// Java connects from an IPv6 socket, and nc stops writing before it reads.
func TestHalfClosedIPv6SocketIsServed(t *testing.T) {
	l := listen(t, "127.0.0.1:0")
	fd, err := syscall.Socket(syscall.AF_INET6, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(fd)
	to := l.Addr().(*net.TCPAddr).AddrPort()
	err = syscall.Connect(fd, &syscall.SockaddrInet6{Port: int(to.Port()), Addr: to.Addr().As16()})
	if err = errors.Join(err, syscall.Shutdown(fd, syscall.SHUT_WR)); err != nil {
		t.Fatal(err)
	}
	c := must(l.Accept())
	defer c.Close()
	_, _ = io.ReadAll(c)
	if err := checkPeer(c); err != nil {
		t.Error(err)
	}
}

func TestKernelAndProcAgree(t *testing.T) {
	for _, address := range []string{"127.0.0.1:0", "[::1]:0"} {
		l := listen(t, address)
		client := must(dialerOf(t, stranger).Dial("tcp", l.Addr().String()))
		defer client.Close()
		from, to := client.LocalAddr().(*net.TCPAddr), l.Addr().(*net.TCPAddr)
		got, found := askKernel(from, to)
		if !found {
			t.Fatal("sock_diag didn't find the socket")
		}
		want, err := findInProc(from, to)
		if err != nil { // see findSocket
			want = must(findInProc(from, to))
		}
		if got != want || got.uid != "4711" {
			t.Errorf("%s: got %v, want %v", address, got, want)
		}
	}
}

func TestListeningSocketIsNoClient(t *testing.T) {
	from, to := listen(t, "127.0.0.1:0").Addr().(*net.TCPAddr), listen(t, "127.0.0.1:0").Addr().(*net.TCPAddr)
	if s, err := findSocket(from, to); !errors.Is(err, errNoPeer) {
		t.Errorf("got %v and %v, want errNoPeer", s, err)
	}
}

func TestListenerSkipsStrangers(t *testing.T) {
	l := Listener(listen(t, "127.0.0.1:0"), slog.New(slog.DiscardHandler))
	defer must(dialerOf(t, stranger).Dial("tcp", l.Addr().String())).Close()
	root := must(net.Dial("tcp", l.Addr().String()))
	defer root.Close()
	c := must(l.Accept())
	defer c.Close()
	if c.RemoteAddr().String() != root.LocalAddr().String() {
		t.Errorf("accepted %s, want root's connection from %s", c.RemoteAddr(), root.LocalAddr())
	}
}

func BenchmarkCheckPeer(b *testing.B) {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	for b.Loop() {
		client := must(net.Dial("tcp", l.Addr().String()))
		c := must(l.Accept())
		if err := checkPeer(c); err != nil {
			b.Fatal(err)
		}
		_ = client.(*net.TCPConn).SetLinger(0)
		client.Close()
		c.Close()
	}
}
