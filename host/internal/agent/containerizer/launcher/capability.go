package launcher

import (
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// initCapabilities converts capability names to bits.
func initCapabilities(c *isolator.Capabilities) (*initproto.Capabilities, error) {
	if c == nil {
		return nil, nil //nolint:nilnil // nil means that no isolator sets them
	}
	out := &initproto.Capabilities{}
	for _, set := range []struct {
		names []string
		bits  *uint64
	}{
		{c.Bounding, &out.Bounding},
		{c.Effective, &out.Effective},
		{c.Inheritable, &out.Inheritable},
		{c.Permitted, &out.Permitted},
		{c.Ambient, &out.Ambient},
	} {
		var err error
		if *set.bits, err = capabilityBits(set.names); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// capabilityBits returns a set of capabilities with one bit for each.
func capabilityBits(names []string) (uint64, error) {
	var bits uint64
	for _, name := range names {
		n := slices.Index(containerizer.Capabilities, name)
		if n < 0 {
			return 0, fmt.Errorf("unknown capability %q", name)
		}
		bits |= 1 << n
	}
	return bits, nil
}

// capabilitiesOf returns the names of a set of capabilities.
func capabilitiesOf(bits uint64) []string {
	var names []string
	for n, name := range containerizer.Capabilities {
		if bits&(1<<n) != 0 {
			names = append(names, name)
		}
	}
	return names
}
