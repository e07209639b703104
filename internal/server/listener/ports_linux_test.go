package listener

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// bindAs binds a socket to an address as another user would.
func bindAs(uid int, address *net.TCPAddr) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread ends with this goroutine, and takes the user along
		if err := unix.Setfsuid(uid); err != nil {
			result <- err
			return
		}
		domain, to := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Port: address.Port, Addr: [16]byte(address.IP.To16())})
		if ip := address.IP.To4(); ip != nil {
			domain, to = unix.AF_INET, &unix.SockaddrInet4{Port: address.Port, Addr: [4]byte(ip)}
		}
		fd, err := unix.Socket(domain, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			result <- err
			return
		}
		defer unix.Close(fd)
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)
		_ = sharePort(fd)
		result <- unix.Bind(fd, to)
	}()
	return <-result
}

// A daemon's port is kept while the daemon is down and a container holds it, also at the other address of localhost.
func TestKeptPorts(t *testing.T) {
	t.Parallel()
	for name, keep := range map[string]func(*Ports, net.Listener) error{
		"agent":  (*Ports).KeepOwn,
		"master": func(k *Ports, l net.Listener) error { k.KeepMaster(l.Addr().String()); return nil },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l, err := Listen("127.0.0.1:0", "a test")
			if err != nil {
				t.Fatal(err)
			}
			kept := newTestPorts(t)
			if err := keep(kept, l); err != nil {
				t.Fatalf("keep the port, which takes root: %v", err)
			}
			address := l.Addr().(*net.TCPAddr)
			if _, err := Listen(address.String(), "a test"); !errors.Is(err, unix.EADDRINUSE) {
				t.Errorf("a second listener on the port: %v", err)
			}
			container, err := unix.Dup(int(kept.Out.Fd()))
			if err != nil {
				t.Fatal(err)
			}
			kept.Close()
			_ = l.Close()
			other := &net.TCPAddr{IP: net.IPv6loopback, Port: address.Port}
			if err := errors.Join(wantKept(address), wantKept(other)); err != nil {
				t.Error(err)
			}
			if l, err = Listen(address.String(), "a test"); err != nil {
				t.Fatal(err)
			}
			_ = errors.Join(l.Close(), unix.Close(container))
			if err := errors.Join(bindAs(nobody, address), bindAs(nobody, other)); err != nil {
				t.Errorf("the port isn't free again: %v", err)
			}
		})
	}
}

const nobody = 65534

func newTestPorts(t *testing.T) *Ports {
	t.Helper()
	kept, err := NewPorts(slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return kept
}

func wantKept(address *net.TCPAddr) error {
	if err := bindAs(nobody, address); !errors.Is(err, unix.EADDRINUSE) {
		return fmt.Errorf("another user takes %s: %w", address, err)
	}
	return nil
}

// Only the ports of masters that run on this machine are kept.
func TestPortsOfOtherMasters(t *testing.T) {
	t.Parallel()
	l, err := Listen("127.0.0.1:0", "a test")
	if err != nil {
		t.Fatal(err)
	}
	_ = l.Close()
	kept := newTestPorts(t)
	defer kept.Close()
	kept.KeepMaster("192.0.2.1:5050")
	kept.KeepMaster(l.Addr().String())
	if len(kept.masters) != 0 {
		t.Errorf("the ports of %v are kept", kept.masters)
	}
}
