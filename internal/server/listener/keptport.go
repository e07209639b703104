package listener

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"syscall"
)

// KeepLocalhost binds the port of ::1 for a daemon at 127.0.0.1, and the other way round: localhost can mean either, so clients would
// send their secrets to a task that listens there. It passes the socket to keep, and logs failures. It ignores addresses that aren't on loopback.
func KeepLocalhost(daemon net.Addr, log *slog.Logger, keep func(*os.File) error) {
	of, ok := daemon.(*net.TCPAddr)
	if !ok || !of.IP.IsLoopback() {
		return
	}
	other := &net.TCPAddr{IP: net.IPv6loopback, Port: of.Port}
	if of.IP.To4() == nil {
		other.IP = net.IPv4(127, 0, 0, 1)
	}
	port, err := KeepPort(other)
	if err == nil {
		err = keep(port)
	}
	if err != nil && !errors.Is(err, syscall.EADDRNOTAVAIL) && !errors.Is(err, syscall.EAFNOSUPPORT) { // the machine has only one of them
		log.Warn("clients that connect to localhost may reach another program instead of this daemon", "daemon", of.String(),
			"address", other.String(), "error", err)
	}
}

// Listen opens a TCP listener. what describes it in errors.
func Listen(address, what string) (net.Listener, error) {
	l, err := listenShared(address)
	if err != nil {
		return nil, fmt.Errorf("listen on %s for %s: %w (is another Mezzo or Mesos running here?)", address, what, errors.Unwrap(err))
	}
	return l, nil
}
