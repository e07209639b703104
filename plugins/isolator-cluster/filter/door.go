//go:build linux

package filter

import (
	"cmp"
	"net"
	"net/netip"
	"time"
)

// doorInterval is how often a starting front door is asked whether it listens.
const doorInterval = 100 * time.Millisecond

// member is a container that has been added. It isn't modified.
type member struct {
	Container

	// starting is true for a front door that doesn't listen yet. It gets only the ports that no other door has.
	starting bool
}

// comparePrecedence sorts the container last that gets a port for which several ask.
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

// awaitDoor gives a front door its ports once it listens, so that replacing a door refuses no client.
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
	_ = f.change(func() { // the repairs try again
		if f.containers[door.Address] == door {
			f.containers[door.Address] = &member{Container: door.Container}
		}
	})
}

// listens reports whether a door accepts connections on any of its ports. One without certificates may leave a port unused.
func listens(door Container) bool {
	for _, forward := range door.Labels.FrontDoor {
		conn, err := net.DialTimeout("tcp4", netip.AddrPortFrom(door.Address, forward.ContainerPort).String(), time.Second) //nolint:noctx // it's short
		if err == nil {
			_ = conn.Close() // nothing was written
			return true
		}
	}
	return false
}
