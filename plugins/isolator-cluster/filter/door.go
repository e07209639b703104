//go:build linux

package filter

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
)

const doorInterval = 100 * time.Millisecond

// member is a container that has been added to the Filter. It's immutable.
type member struct {
	Container

	// starting is true for a front door that isn't listening yet. Until then, other doors take precedence for its ports.
	starting bool
}

// comparePrecedence sorts the containers that ask for the same port. The container that sorts last gets the port.
func comparePrecedence(a, b *member) int {
	switch {
	case a.starting && !b.starting:
		return -1
	case b.starting && !a.starting:
		return 1
	default:
		return cmp.Or(a.Created.Compare(b.Created), a.Address.Compare(b.Address))
	}
}

// admit adds a container, unless it asks for a port that a front door has. The reverse isn't a conflict: a new front
// door takes over a task's port. If it didn't, one team could block the front door for all other teams.
func (f *Filter) admit(m *member) error {
	var conflict error
	err := f.change(func() {
		for _, other := range f.containers {
			if port, found := commonPort(m.Forwards, other.Labels.FrontDoor); found {
				conflict = fmt.Errorf("the front door has port %d of this machine: publish another port, or use a TCP route", port)
			}
		}
		if conflict == nil {
			f.containers[m.Address] = m
		}
	})
	return cmp.Or(conflict, err)
}

func commonPort(some, others []clusternet.Forward) (port uint16, found bool) {
	for _, a := range some {
		if slices.ContainsFunc(others, func(b clusternet.Forward) bool { return a.MachinePort == b.MachinePort && a.Protocol == b.Protocol }) {
			return a.MachinePort, true
		}
	}
	return 0, false
}

// awaitDoor waits until a new front door is listening, and then gives it its ports. Until then, clients still reach any older door.
func (f *Filter) awaitDoor(door *member) {
	for !listens(door.Container) {
		select {
		case <-f.stopped:
			return
		case <-time.After(doorInterval):
		}
		f.mu.Lock()
		removed := f.containers[door.Address] != door
		f.mu.Unlock()
		if removed {
			return
		}
	}
	_ = f.change(func() { // on error, the periodic repair retries
		if f.containers[door.Address] == door {
			f.containers[door.Address] = &member{Container: door.Container}
		}
	})
}

// listens reports whether a front door (ingress proxy) accepts connections. Its first two ports are for HTTP and HTTPS, and only one
// has to be open. The rest are for TCP routes. A separate process opens those ports in order, so it's enough to check the last one.
func listens(door Container) bool {
	accepts := func(f clusternet.Forward) bool {
		conn, err := net.DialTimeout("tcp4", netip.AddrPortFrom(door.Address, f.ContainerPort).String(), time.Second) //nolint:noctx // it's short
		if err == nil {
			_ = conn.Close() // nothing was written
		}
		return err == nil
	}
	ports := door.Labels.FrontDoor
	web := ports[:min(len(ports), 2)]
	return slices.ContainsFunc(web, accepts) && (len(ports) == len(web) || accepts(ports[len(ports)-1]))
}
