package daemon

import "github.com/mezzo-cluster/mezzo/internal/admit"

// newGate returns the gate of a daemon that allows so many HTTP connections.
func newGate(connections int) *admit.Gate {
	c := admit.Defaults()
	c.Open = connections * 3 / 4
	return admit.New(c)
}
