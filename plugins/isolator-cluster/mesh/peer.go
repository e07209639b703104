//go:build linux

package mesh

import (
	"crypto/rand"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
)

// keepalive is the interval between WireGuard keepalives. Only the peers that handshakes.probed returns get them.
const keepalive = 25 * time.Second

// peer is an agent on another machine.
type peer struct {
	agentID  string
	hostname string
	key      wgtypes.Key
	endpoint netip.AddrPort
	// blocks are the peer's allowed IPs: the only sources that WireGuard accepts from the peer, and the only destinations routed to it.
	blocks []lease.Block
}

// remotePeers returns the peers in the order of their IDs.
func remotePeers(v lease.View, under underlay) (peers []peer) {
	for _, id := range slices.Sorted(maps.Keys(v.Peers)) {
		l := v.Peers[id]
		key, err := wgtypes.ParseKey(l.PublicKey)
		if err == nil && l.Endpoint.IsValid() && !under.has(l.Endpoint.Addr()) {
			peers = append(peers, peer{agentID: id, hostname: l.Hostname, key: key, endpoint: l.Endpoint, blocks: l.Blocks})
		}
	}
	return peers
}

// peerChanges returns the changes that turn the present peers into the wanted peers. Removals come first, so that a block is taken from
// one peer before it's given to another. The two maps hold each peer's last configured endpoint, and whether it should get keepalives.
func peerChanges(present []wgtypes.Peer, wanted []peer, endpoints map[wgtypes.Key]netip.AddrPort, probed map[wgtypes.Key]bool) []wgtypes.PeerConfig {
	unwanted := map[wgtypes.Key]wgtypes.Peer{}
	for _, p := range present {
		unwanted[p.PublicKey] = p
	}
	var removals, updates []wgtypes.PeerConfig
	var lost []net.IPNet
	for _, p := range wanted {
		has, found := unwanted[p.key]
		delete(unwanted, p.key)
		c := wgtypes.PeerConfig{PublicKey: p.key}
		lacking, surplus := allowedChanges(has.AllowedIPs, p.blocks)
		c.AllowedIPs, lost = lacking, append(lost, surplus...)
		if !found || endpoints[p.key] != p.endpoint {
			c.Endpoint = net.UDPAddrFromAddrPort(p.endpoint)
		}
		var interval time.Duration
		if probed[p.key] {
			interval = keepalive
		}
		if has.PersistentKeepaliveInterval != interval {
			c.PersistentKeepaliveInterval = &interval
		}
		if c.Endpoint != nil || c.PersistentKeepaliveInterval != nil || len(c.AllowedIPs) > 0 {
			updates = append(updates, c)
		}
	}
	for key := range unwanted {
		removals = append(removals, wgtypes.PeerConfig{PublicKey: key, Remove: true})
	}
	return slices.Concat(removals, discard(lost), updates)
}

// discard returns changes that remove blocks from their peers, by moving the blocks to a temporary peer and then deleting
// that peer. Replacing a peer's whole list would be simpler, but WireGuard would drop the other blocks' packets meanwhile.
func discard(blocks []net.IPNet) []wgtypes.PeerConfig {
	if len(blocks) == 0 {
		return nil
	}
	var key wgtypes.Key
	_, _ = rand.Read(key[:]) // it never fails
	return []wgtypes.PeerConfig{{PublicKey: key, AllowedIPs: blocks}, {PublicKey: key, Remove: true}}
}

// allowedChanges returns the blocks that a peer lacks, and those that it has but shouldn't.
func allowedChanges(present []net.IPNet, blocks []lease.Block) (lacking, surplus []net.IPNet) {
	has := map[netip.Prefix]bool{}
	for _, n := range present {
		has[prefixOf(&n)] = true
	}
	for _, b := range blocks {
		if !has[b.Prefix] {
			lacking = append(lacking, *ipNetOf(b.Prefix))
		}
		delete(has, b.Prefix)
	}
	for prefix := range has {
		surplus = append(surplus, *ipNetOf(prefix))
	}
	return lacking, surplus
}
