package launcher

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// prepareDevices gives a container the devices that the site allows, except those that an isolator has given it.
func (l *Launcher) prepareDevices(_ context.Context, c *container, plan *merged) error {
	for _, path := range c.spec.Linux.Devices {
		if !slices.ContainsFunc(l.devices, func(d isolator.Device) bool { return within(d.Path, path) }) {
			return fmt.Errorf("the task asks for the device %s, but allowed_devices of this agent only has %s", path, cmp.Or(strings.Join(l.config.AllowedDevices, ", "), "none"))
		}
	}
	for _, d := range l.devices {
		if _, taken := plan.requests[deviceRequest+d.Path]; taken {
			continue
		}
		if err := plan.addDevices("allowed_devices", isolator.Plan{Devices: []isolator.Device{d}}); err != nil {
			return err
		}
	}
	return nil
}
