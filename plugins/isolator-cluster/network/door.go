//go:build linux

package network

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-cluster/filter"
	"github.com/mezzo-cluster/mezzo/sdk"
)

// checkDoorPorts returns an error if a program on the machine listens on a front door's port. Other front doors don't count.
func checkDoorPorts(ports []clusternet.Forward) error {
	for _, p := range ports {
		if filter.IsListenedOn(p) {
			return sdk.Errorf(sdk.FailedPrecondition, "another program on this machine listens on port %d: "+
				"stop that program, or give the front door other ports or machines", p.MachinePort)
		}
	}
	return nil
}

// checkForwards returns an error if a program on the machine or a front door already uses a port that a task wants
// forwarded. The check is needed because offers can include ports that are in use.
func (f *firewall) checkForwards(ports []clusternet.Forward) error {
	open := f.opened()
	for _, p := range ports {
		switch {
		case filter.IsListenedOn(p):
			return sdk.Errorf(sdk.FailedPrecondition, "another program on this machine listens on port %d: use another port", p.MachinePort)
		case open != nil && open.HasDoorOn(p):
			return sdk.Errorf(sdk.FailedPrecondition, "the front door has port %d of this machine: use another port", p.MachinePort)
		}
	}
	return nil
}

// checkReserved returns an error if a container asks for a reserved port. It doesn't matter whether the port is in use,
// because the daemon that owns the port may just be restarting.
func checkReserved(ports []clusternet.Forward, reserved []int) error {
	for _, p := range ports {
		if slices.Contains(reserved, int(p.MachinePort)) {
			return sdk.Errorf(sdk.FailedPrecondition, "port %d of this machine is among the reserved_ports of isolator-cluster: use another port", p.MachinePort)
		}
	}
	return nil
}
