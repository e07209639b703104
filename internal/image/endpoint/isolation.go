package endpoint

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"syscall"
)

// All teams share the images that an agent has pulled, so an isolated pull gets no more access than a task without a team.
// The pull can connect to a forwarded port only if the port is exposed to all teams. The cluster network enforces this.

// isShared reports whether the operator's settings name this exact host and port. If so, all teams may pull from the
// host. An address range doesn't count, because the range may include the agents.
func (s Settings) isShared(registry, host string) bool {
	named := slices.Concat(s.Shared, s.Insecure)
	for of, stores := range s.Redirects {
		if Canonical(of) == Canonical(registry) {
			named = append(named, stores...)
		}
	}
	_, err := os.Stat(s.CertsFolder(host))
	return err == nil || slices.Contains(named, host)
}

// dialAsTask makes a connection that agents treat as coming from a task.
func dialAsTask(ctx context.Context, dialer net.Dialer, network, address string) (net.Conn, error) {
	check := dialer.Control
	dialer.Control = func(family, address string, socket syscall.RawConn) error {
		if check == nil {
			return markAsTask(family, socket)
		}
		return errors.Join(check(family, address, socket), markAsTask(family, socket))
	}
	conn, err := dialer.DialContext(ctx, network, address)
	if errors.Is(err, syscall.ECONNREFUSED) {
		err = fmt.Errorf("%w (if that is a job's forwarded port, expose it to all teams; see docs/downloads.md)", err)
	}
	return conn, err
}
