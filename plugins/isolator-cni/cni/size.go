//go:build linux

package cni

import (
	"cmp"
	"encoding/json"
	"math/big"
	"net/netip"
	"slices"
)

const (
	// bridgePorts is how many containers a Linux bridge has room for.
	bridgePorts = 1023
	// plenty stands for all larger numbers of addresses.
	plenty = 1 << 20
)

// addressing is the part of a CNI plugin's configuration that says which addresses containers get.
type addressing struct {
	Type string `json:"type"`
	IPAM struct {
		addressRange // the older way to give one range

		Type string `json:"type"`
		// A container gets one address from each list.
		Ranges [][]addressRange `json:"ranges"`
	} `json:"ipam"`
	// Delegate is the plugin that mesosPortMapper runs.
	Delegate *addressing `json:"delegate"`
}

// addressRange is a range of the CNI plugin host-local. Only the subnet is required.
type addressRange struct {
	Subnet  netip.Prefix `json:"subnet"`
	Start   netip.Addr   `json:"rangeStart"`
	End     netip.Addr   `json:"rangeEnd"`
	Gateway netip.Addr   `json:"gateway"`
}

// size returns how many containers fit into the network, or 0 if its configuration doesn't say.
func (n *network) size() int {
	for _, p := range n.list.Plugins {
		var a addressing
		if json.Unmarshal(p.Bytes, &a) != nil {
			continue // the CNI plugin will say what is wrong, if anything
		}
		if size := cmp.Or(a.Delegate, &a).size(); size > 0 {
			return size
		}
	}
	return 0
}

func (a *addressing) size() int {
	lists := a.IPAM.Ranges
	if a.IPAM.Subnet.IsValid() {
		lists = append(lists, []addressRange{a.IPAM.addressRange})
	}
	if a.IPAM.Type != "host-local" || len(lists) == 0 {
		return 0
	}
	sizes := make([]int, len(lists))
	for i, list := range lists {
		for _, r := range list {
			sizes[i] += r.size()
		}
	}
	if a.Type == "bridge" {
		sizes = append(sizes, bridgePorts)
	}
	return slices.Min(sizes)
}

// size returns how many addresses host-local hands out from the range.
func (r addressRange) size() int {
	if !r.Subnet.IsValid() {
		return 0
	}
	base := r.Subnet.Masked().Addr()
	offset := func(a netip.Addr) *big.Int {
		n := new(big.Int).SetBytes(a.AsSlice())
		return n.Sub(n, new(big.Int).SetBytes(base.AsSlice()))
	}
	start, gateway := cmp.Or(r.Start, base.Next()), cmp.Or(r.Gateway, base.Next())
	end := new(big.Int).SetBit(new(big.Int), base.BitLen()-r.Subnet.Bits(), 1) // the offset after the last address
	switch {
	case r.End.IsValid():
		end.Add(offset(r.End), big.NewInt(1))
	case base.Is4(): // the last one is for broadcasts
		end.Sub(end, big.NewInt(1))
	}
	size := new(big.Int).Sub(end, offset(start))
	if !gateway.Less(start) && offset(gateway).Cmp(end) < 0 {
		size.Sub(size, big.NewInt(1))
	}
	if !size.IsInt64() {
		return plenty
	}
	return int(max(0, min(size.Int64(), plenty)))
}
