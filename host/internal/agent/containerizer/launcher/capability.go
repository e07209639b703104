package launcher

import (
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// capabilitySets holds the sets from capabilities(7) as bit masks. It's saved as JSON in the memo struct, so don't rename its fields.
type capabilitySets struct {
	Bounding, Effective, Inheritable, Permitted, Ambient uint64
	// NoRoot means that a program doesn't get capabilities just because root runs it.
	NoRoot bool
}

// setsOf converts capability names to bits.
func setsOf(c *isolator.Capabilities) (*capabilitySets, error) {
	if c == nil {
		return nil, nil //nolint:nilnil // nil means that no isolator sets capabilities
	}
	out := &capabilitySets{}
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
		if *set.bits, err = kernel.CapabilityBits(set.names); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// named is the reverse of setsOf.
func (c *capabilitySets) named() *isolator.Capabilities {
	return &isolator.Capabilities{
		Bounding: kernel.CapabilityNames(c.Bounding), Effective: kernel.CapabilityNames(c.Effective), Inheritable: kernel.CapabilityNames(c.Inheritable),
		Permitted: kernel.CapabilityNames(c.Permitted), Ambient: kernel.CapabilityNames(c.Ambient),
	}
}

func (c *capabilitySets) drop(bits uint64) {
	for _, set := range []*uint64{&c.Bounding, &c.Effective, &c.Permitted, &c.Inheritable, &c.Ambient} {
		*set &^= bits
	}
}
