package leaser

import (
	"encoding/binary"
	"net/netip"

	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
)

// pool holds the blocks of an address range. It hands them out round-robin, so a freed block is reused as late as possible.
type pool struct {
	addresses netip.Prefix
	blockBits int
	used      []bool
	free      int
	next      int
}

// newPool returns a pool whose blocks are all free. If cursor is in the range, the search for a free block starts there.
func newPool(addresses netip.Prefix, blockBits int, cursor netip.Addr) *pool {
	p := &pool{addresses: addresses, blockBits: max(blockBits, addresses.Bits())}
	p.free = 1 << (p.blockBits - addresses.Bits())
	p.used = make([]bool, p.free)
	if addresses.Contains(cursor) {
		p.next = p.index(cursor)
	}
	return p
}

// reserve marks a prefix as used. The prefix can be larger or smaller than a block, because the operator can change block_size.
func (p *pool) reserve(used netip.Prefix) {
	if !p.addresses.Contains(used.Addr()) {
		return
	}
	first := p.index(used.Addr())
	count := max(1, lease.Size(used)>>(32-p.blockBits))
	for i := first; i < min(first+count, len(p.used)); i++ {
		if !p.used[i] {
			p.used[i] = true
			p.free--
		}
	}
}

func (p *pool) take() (netip.Prefix, bool) {
	if p.free == 0 {
		return netip.Prefix{}, false
	}
	for p.used[p.next] {
		p.next = (p.next + 1) % len(p.used)
	}
	block := netip.PrefixFrom(p.cursor(), p.blockBits)
	p.reserve(block)
	p.next = (p.next + 1) % len(p.used)
	return block, true
}

// cursor returns the address at which the next search starts.
func (p *pool) cursor() netip.Addr {
	var a [4]byte
	binary.BigEndian.PutUint32(a[:], number(p.addresses.Addr())+uint32(p.next)<<(32-p.blockBits))
	return netip.AddrFrom4(a)
}

func (p *pool) index(a netip.Addr) int {
	return int((number(a) - number(p.addresses.Addr())) >> (32 - p.blockBits))
}

func number(a netip.Addr) uint32 { return binary.BigEndian.Uint32(a.AsSlice()) }
