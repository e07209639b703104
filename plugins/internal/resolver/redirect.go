//go:build linux

package resolver

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/plugins/internal/flow"
)

// install writes the redirect rules to nftables, and deletes stale conntrack entries. The rules go into the client's network
// namespace, because the machine's firewall doesn't check flows that the machine itself redirects. This way, the firewall
// sees an ordinary flow to the replacement instance.
func (b *addressBook) install() error {
	routes := map[netip.Addr]route{}
	for address, g := range b.given {
		if g.Route != (route{}) {
			routes[address] = g.Route
		}
	}
	changed := b.installed == nil || !maps.Equal(routes, b.installed)
	if !changed && !b.unswept {
		return nil
	}
	return inNetwork(b.asker.Load().network, func() error {
		if changed {
			if err := writeTable(b.table, routes); err != nil {
				return fmt.Errorf("write the nftables table %s: %w", b.table, err)
			}
		}
		// This fails if the kernel lacks nf_conntrack_netlink. New flows still get the new routes, so ignore the error.
		_ = flow.Delete(b.isMisled)
		b.installed, b.unswept = routes, false
		b.mayHaveTable = b.mayHaveTable || len(routes) > 0
		return nil
	})
}

// isMisled reports whether a flow's conntrack entry is stale. Stale entries must be deleted, because the kernel applies redirect
// rules only to a flow's first packet. A TCP connection isn't stale as long as the instance that it's connected to exists.
func (b *addressBook) isMisled(f flow.Flow) bool {
	g := b.given[f.Destination]
	switch {
	case g == nil || g.Route == route{}:
		return f.Redirected && f.Protocol != unix.IPPROTO_TCP && b.mayBeRedirected(f.Destination)
	case f.Server == g.Route.To:
		return false
	case f.Protocol != unix.IPPROTO_TCP:
		return true
	}
	r := b.rosterOf(g)
	return (g.Route.Ended || f.Redirected) && r != nil && len(r.byAddress[f.Server]) == 0
}

func (b *addressBook) uninstall() error {
	if !b.mayHaveTable {
		return nil
	}
	return inNetwork(b.asker.Load().network, func() error {
		conn, err := nftables.New()
		if err != nil {
			return err
		}
		conn.DelTable(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: b.table})
		return conn.Flush()
	})
}

// writeTable atomically writes routes to a table in this thread's network namespace. The table turns on connection
// tracking, so it isn't created until there is a route. It then stays even without routes, because removing the last
// NAT chain would stop the translation of open connections.
func writeTable(name string, routes map[netip.Addr]route) error {
	conn, err := nftables.New()
	if err != nil {
		return err
	}
	table := &nftables.Table{Family: nftables.TableFamilyIPv4, Name: name}
	if len(routes) == 0 {
		if _, err := conn.ListTableOfFamily(name, table.Family); errors.Is(err, unix.ENOENT) {
			return nil
		}
	}
	conn.AddTable(table) // add the table first, because deleting a missing table would fail
	conn.DelTable(table)
	conn.AddTable(table)
	var redirects, endings []nftables.SetElement
	for address, r := range routes {
		if r.To.IsValid() {
			redirects = append(redirects, nftables.SetElement{Key: address.AsSlice(), Val: r.To.AsSlice()})
		}
		if r.Ended {
			endings = append(endings, nftables.SetElement{Key: address.AsSlice()})
		}
	}
	successors := &nftables.Set{
		Table: table, ID: 1, Name: "successors", KeyType: nftables.TypeIPAddr, IsMap: true, DataType: nftables.TypeIPAddr,
	}
	ended := &nftables.Set{Table: table, ID: 2, Name: "ended", KeyType: nftables.TypeIPAddr}
	if err := errors.Join(conn.AddSet(successors, redirects), conn.AddSet(ended, endings)); err != nil {
		return err
	}
	chain := conn.AddChain(&nftables.Chain{
		Table: table, Name: "redirect_old", Type: nftables.ChainTypeNAT,
		Hooknum: nftables.ChainHookOutput, Priority: nftables.ChainPriorityNATDest,
	})
	for _, rule := range redirectRules(successors, ended) {
		conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: rule})
	}
	return conn.Flush()
}

func redirectRules(successors, ended *nftables.Set) [][]expr.Any {
	const destinationOffset, flagsOffset, flagSYN = 16, 13, 2
	destination := &expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: destinationOffset, Len: 4}
	hasEnded := &expr.Lookup{SourceRegister: 1, SetName: ended.Name, SetID: ended.ID}
	protocol := &expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}
	isTCP := &expr.Cmp{Register: 1, Data: []byte{unix.IPPROTO_TCP}}
	return [][]expr.Any{
		{ // don't redirect TCP connections that predate the table: they look new to the kernel, but must stay with their draining instance
			protocol, isTCP,
			&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: flagsOffset, Len: 1},
			&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{flagSYN}, Xor: []byte{0}},
			&expr.Cmp{Register: 1, Data: []byte{0}},
			destination, &expr.Lookup{SourceRegister: 1, SetName: ended.Name, SetID: ended.ID, Invert: true},
			&expr.Verdict{Kind: expr.VerdictAccept},
		},
		{
			destination,
			&expr.Lookup{SourceRegister: 1, DestRegister: 1, IsDestRegSet: true, SetName: successors.Name, SetID: successors.ID},
			&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: 1},
		},
		{protocol, isTCP, destination, hasEnded, &expr.Reject{Type: unix.NFT_REJECT_TCP_RST}},
		{destination, hasEnded, &expr.Reject{Type: unix.NFT_REJECT_ICMP_UNREACH, Code: portUnreachable}},
	}
}

const portUnreachable = 3
