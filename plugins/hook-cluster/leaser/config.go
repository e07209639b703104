package leaser

import (
	"errors"
	"fmt"
	"math/bits"
	"net/netip"

	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
	"github.com/mezzo-cluster/mezzo/sdk"
)

// Config is the plugin's configuration. The leader's configuration applies, so all masters should have the same one.
type Config struct {
	Range string `config:"range" default:"10.64.0.0/12" doc:"The IPv4 addresses of all containers. No machine may use them for anything else. A new range must contain the blocks that agents have."`

	BlockSize int `config:"block_size" default:"64" doc:"How many addresses an agent gets at a time for one team. It must be a power of two from 4 to 1024."`

	MaxBlocksPerAgent int `config:"max_blocks_per_agent" default:"256" doc:"How many blocks one agent can have, so that a compromised agent can't use up the range."`
}

// mostBlocksPerAgent keeps a lease well below the size limit of a document.
const mostBlocksPerAgent = 2048

type settings struct {
	addresses netip.Prefix
	blockBits int
	maxBlocks int
}

func (c Config) parse() (settings, error) {
	addresses, err := parseRange(c.Range)
	size := uint(max(c.BlockSize, 0))
	switch {
	case err != nil:
		err = sdk.ConfigError(err, "range")
	case size < 4 || size > 1024 || bits.OnesCount(size) != 1:
		err = sdk.ConfigError(errors.New("it must be a power of two from 4 to 1024, such as 64"), "block_size")
	case lease.Size(addresses) < c.BlockSize:
		err = sdk.ConfigError(fmt.Errorf("it's smaller than one block of %d addresses", c.BlockSize), "range")
	case c.MaxBlocksPerAgent < 1 || c.MaxBlocksPerAgent > mostBlocksPerAgent:
		err = sdk.ConfigError(fmt.Errorf("it must be from 1 to %d", mostBlocksPerAgent), "max_blocks_per_agent")
	}
	return settings{addresses: addresses, blockBits: 32 - bits.TrailingZeros(size), maxBlocks: c.MaxBlocksPerAgent}, err
}

func parseRange(text string) (netip.Prefix, error) {
	p, err := netip.ParsePrefix(text)
	switch {
	case err != nil || !p.Addr().Is4():
		return p, fmt.Errorf("%q isn't a range of IPv4 addresses, such as 10.64.0.0/12", text)
	case p != p.Masked():
		return p, fmt.Errorf("%s doesn't start at the first address of its range: write %s", p, p.Masked())
	case p.Bits() < 8:
		return p, errors.New("it can be a /8 at most")
	}
	for _, special := range []string{"0.0.0.0/8", "127.0.0.0/8", "169.254.0.0/16", "224.0.0.0/3"} {
		if p.Overlaps(netip.MustParsePrefix(special)) {
			return p, fmt.Errorf("it overlaps %s, which can't be routed: use a private range, such as 10.64.0.0/12", special)
		}
	}
	return p, nil
}
