package transport

import (
	"errors"
	"net"
	"os"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// An agent reaches its master even if other programs have taken all ports for new connections.
func TestDialWithoutPorts(t *testing.T) {
	t.Parallel()
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread ends with this goroutine, and its network with it
		result <- dialWithoutPorts(t)
	}()
	if err := <-result; err != nil {
		t.Error(err)
	}
}

func dialWithoutPorts(t *testing.T) error {
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return err
	}
	if err := errors.Join(startLoopback(), os.WriteFile("/proc/sys/net/ipv4/ip_local_port_range", []byte("40000 40001"), 0)); err != nil {
		return err
	}
	master, err := net.Listen("tcp4", "127.0.0.1:5050")
	if err != nil {
		return err
	}
	defer master.Close()
	for _, port := range []string{":40000", ":40001", ":1023"} {
		taken, err := net.Listen("tcp", port)
		if err != nil {
			return err
		}
		defer taken.Close()
	}
	if conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", master.Addr().String()); err == nil {
		_ = conn.Close()
		return errors.New("there are still ports")
	}
	conn, err := dialMaster(t.Context(), "tcp", master.Addr().String())
	if err != nil {
		return err
	}
	return conn.Close()
}

func startLoopback() error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	loopback, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	loopback.SetUint16(unix.IFF_UP)
	return unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, loopback)
}
