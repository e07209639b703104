//go:build linux

package filter

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"syscall"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
)

// IsListenedOn reports whether a program on the machine listens on a port. Forwarding the port would steal that
// program's clients. Containers don't count, because they have no sockets in the machine's network namespace.
func IsListenedOn(port clusternet.Forward) bool {
	address := fmt.Sprint(":", port.MachinePort)
	if port.Protocol == clusternet.UDP {
		conn, err := net.ListenPacket("udp4", address) //nolint:noctx // it doesn't wait
		if err == nil {
			_ = conn.Close() // the socket was only a probe
		}
		return errors.Is(err, syscall.EADDRINUSE)
	}
	l, err := net.Listen("tcp4", address) //nolint:noctx // it doesn't wait
	if err == nil {
		_ = l.Close() // the socket was only a probe
	}
	return errors.Is(err, syscall.EADDRINUSE)
}

// HasDoorOn reports whether a front door (an ingress proxy's container) uses the given machine port.
func (f *Filter) HasDoorOn(port clusternet.Forward) bool {
	same := func(p clusternet.Forward) bool {
		return p.MachinePort == port.MachinePort && p.Protocol == port.Protocol
	}
	return slices.ContainsFunc(f.members(), func(m *member) bool { return slices.ContainsFunc(m.Labels.FrontDoor, same) })
}

func (f *Filter) members() []*member {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Collect(maps.Values(f.containers))
}

// Rivalry returns an error if a port that's already forwarded to a container is now also used by a program or an ingress proxy.
func (f *Filter) Rivalry() error {
	var programs, doors []uint16
	for _, m := range f.members() {
		for _, port := range slices.Concat(m.Forwards, m.Labels.FrontDoor) {
			if IsListenedOn(port) {
				programs = append(programs, port.MachinePort)
			} else if slices.Contains(m.Forwards, port) && f.HasDoorOn(port) {
				doors = append(doors, port.MachinePort)
			}
		}
	}
	switch {
	case len(programs) > 0:
		return fmt.Errorf("a program on the machine listens on port %d, but a container gets its clients: stop one of them, "+
			"or take the port out of the agent's resources", slices.Min(programs))
	case len(doors) > 0:
		return fmt.Errorf("a task has port %d, but the front door gets its clients: give one of them another port", slices.Min(doors))
	}
	return nil
}
