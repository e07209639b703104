package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
)

// forwardedPort is one argument of 'mezzo forward'.
type forwardedPort struct {
	// local is a port number, or empty to use the same number as the task. remote is the number or name of the task's port.
	local, remote string
	// number is the remote port's number, as resolved for the first task that was found.
	number    uint16
	listeners []net.Listener
}

func parseForwardedPorts(args []string) (all []*forwardedPort, err error) {
	for _, arg := range args {
		p := &forwardedPort{remote: arg}
		if local, remote, found := strings.Cut(arg, ":"); found {
			if p.local, p.remote = local, remote; local == "" { // as in kubectl, ":PORT" picks any free local port
				p.local = "0"
			}
			_, err = strconv.ParseUint(p.local, 10, 16)
		}
		number, notNumber := strconv.ParseUint(p.remote, 10, 16)
		outOfRange := errors.Is(notNumber, strconv.ErrRange) || notNumber == nil && number == 0
		if err != nil || outOfRange || p.remote == "" || strings.ContainsAny(p.remote, ":/") {
			return nil, fmt.Errorf("invalid port %q: write PORT or LOCAL:PORT, with the name of a TCP port or numbers from 1 to 65535", arg)
		}
		all = append(all, p)
	}
	return all, nil
}

// listen opens the local port until ctx ends. Because localhost can resolve to 127.0.0.1 or ::1, listen binds both if
// they exist. If it bound only one address, another program could listen on the other and receive a client's password.
func (p *forwardedPort) listen(ctx context.Context) error {
	port := p.local
	if port == "" {
		port = fmt.Sprint(p.number)
	}
	for _, host := range []string{"127.0.0.1", "::1"} {
		l, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(host, port))
		if err != nil && host == "::1" && !canListen(ctx, host) {
			break
		}
		if err != nil {
			return fmt.Errorf("%w; choose another port of this machine with LOCAL:%s, or any free one with 0:%[2]s", err, p.remote)
		}
		context.AfterFunc(ctx, func() { _ = l.Close() })
		p.listeners = append(p.listeners, l)
		_, port, _ = net.SplitHostPort(l.Addr().String()) // if port was 0, bind the next address to the port that the OS chose
	}
	return nil
}

func canListen(ctx context.Context, host string) bool {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(host, "0"))
	return err == nil && l.Close() == nil
}
