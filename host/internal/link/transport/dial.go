package transport

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"syscall"
)

// The ports that dialMaster falls back to. Only root can use them, and most services with a fixed port have a lower one.
const (
	firstReserved = 600
	lastReserved  = 1023
)

// dialMaster connects to a master. Any task can take all the ports that the kernel chooses from for new connections. Root can still
// connect from a reserved port then, so that tasks can't keep an agent from its master.
func dialMaster(ctx context.Context, network, address string) (net.Conn, error) {
	// The link has pings of its own, so it needs none from TCP.
	return dialWith(ctx, net.Dialer{Timeout: connectTimeout, KeepAlive: -1, Resolver: &net.Resolver{PreferGo: true, Dial: dialResolver}}, network, address)
}

func dialResolver(ctx context.Context, network, address string) (net.Conn, error) {
	return dialWith(ctx, net.Dialer{}, network, address)
}

func dialWith(ctx context.Context, d net.Dialer, network, address string) (net.Conn, error) {
	conn, first := d.DialContext(ctx, network, address)
	noPort := errors.Is(first, syscall.EADDRNOTAVAIL) || errors.Is(first, syscall.EAGAIN) // TCP, UDP
	if !noPort || os.Geteuid() != 0 {
		return conn, first
	}
	for port := lastReserved; port >= firstReserved; port-- {
		d.LocalAddr = &net.TCPAddr{Port: port}
		if strings.HasPrefix(network, "udp") {
			d.LocalAddr = &net.UDPAddr{Port: port}
		}
		conn, err := d.DialContext(ctx, network, address)
		if !errors.Is(err, syscall.EADDRNOTAVAIL) && !errors.Is(err, syscall.EADDRINUSE) {
			return conn, err
		}
	}
	return nil, first
}
