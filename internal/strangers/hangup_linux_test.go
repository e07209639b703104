package strangers

import (
	"errors"
	"net"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// Unread bytes are dropped soon after their client hangs up, even if the hangup is stuck behind them.
func TestCloseAbandoned(t *testing.T) {
	t.Parallel()
	for network, address := range map[string]string{"unix": filepath.Join(t.TempDir(), "s"), "tcp4": "127.0.0.1:0", "tcp": ":0"} {
		l, err := net.Listen(network, address)
		if err != nil {
			t.Fatal(err)
		}
		client, err := net.Dial(network, l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		raw, _ := client.(syscall.Conn).SyscallConn() //nolint:forcetypeassert // it's a socket
		_ = raw.Control(func(fd uintptr) {
			for b := make([]byte, 64<<10); err == nil; {
				_, err = syscall.Write(int(fd), b) // until the buffers are full
			}
		})
		synctest.Test(t, func(t *testing.T) {
			conn, err := CloseAbandoned(l).Accept()
			if err != nil {
				t.Fatal(err)
			}
			closedAfter := func(wait time.Duration) bool {
				time.Sleep(wait)
				synctest.Wait()
				return errors.Is(conn.SetDeadline(time.Time{}), net.ErrClosed)
			}
			if closedAfter(10 * hangupCheck) {
				t.Errorf("%s: closed while the client waits", network)
			}
			_ = client.Close()
			if closedAfter(hangupCheck) || !closedAfter(hangupCheck) {
				t.Errorf("%s: not closed at the second check after the client has hung up", network)
			}
			_ = conn.Close()
		})
		_ = l.Close()
	}
}

// Some clients half-close the connection after the request, and then read a long response. The server has read everything, so they keep no pages.
func TestHalfClosedConnectionStays(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		network, address string
		flags            int
	}{
		{"unix", filepath.Join(t.TempDir(), "s"), 0},
		{"tcp", "127.0.0.1:0", 0},
		{"tcp", "127.0.0.1:0", syscall.MSG_OOB}, // an urgent byte stays, although the kernel doesn't count it as unread
	} {
		l, err := net.Listen(c.network, c.address)
		if err != nil {
			t.Fatal(err)
		}
		client, err := net.Dial(c.network, l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		raw, _ := client.(syscall.Conn).SyscallConn() //nolint:forcetypeassert // it's a socket
		_ = raw.Control(func(fd uintptr) {
			err = errors.Join(syscall.Sendto(int(fd), []byte("ab"), c.flags, nil), syscall.Shutdown(int(fd), syscall.SHUT_WR))
		})
		if err != nil {
			t.Fatal(err)
		}
		synctest.Test(t, func(t *testing.T) {
			conn, err := CloseAbandoned(l).Accept()
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(hangupCheck + 1) // the request waits through one check
			_, _ = conn.Read(make([]byte, 2))
			time.Sleep(10 * hangupCheck)
			if _, err := conn.Write([]byte("response")); (err == nil) != (c.flags == 0) {
				t.Errorf("%s with flags %d: the response got the error %v", c.network, c.flags, err)
			}
			_ = conn.Close()
		})
		_ = errors.Join(client.Close(), l.Close())
	}
}
