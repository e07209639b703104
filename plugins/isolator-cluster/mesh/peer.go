//go:build linux

package mesh

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
)

// keepalive is how often a probed peer gets a packet.
const keepalive = 25 * time.Second

// peer is an agent on another machine.
type peer struct {
	agentID  string
	hostname string
	key      wgtypes.Key
	endpoint netip.AddrPort
	// blocks are the only sources that WireGuard accepts from the key, and the only destinations that it sends there.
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

// peerChanges returns what turns a device's peers into the wanted ones. The removals come first, so that a key loses its blocks before
// another gets them. endpoints has those that were set last, and probed the peers that should get keepalives.
func peerChanges(present []wgtypes.Peer, wanted []peer, endpoints map[wgtypes.Key]netip.AddrPort, probed map[wgtypes.Key]bool) []wgtypes.PeerConfig {
	unwanted := map[wgtypes.Key]wgtypes.Peer{}
	for _, p := range present {
		unwanted[p.PublicKey] = p
	}
	var removals, updates []wgtypes.PeerConfig
	for _, p := range wanted {
		has, found := unwanted[p.key]
		delete(unwanted, p.key)
		c := wgtypes.PeerConfig{PublicKey: p.key}
		c.AllowedIPs, c.ReplaceAllowedIPs = allowedChanges(has.AllowedIPs, p.blocks)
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
		if c.Endpoint != nil || c.PersistentKeepaliveInterval != nil || c.ReplaceAllowedIPs || len(c.AllowedIPs) > 0 {
			updates = append(updates, c)
		}
	}
	for key := range unwanted {
		removals = append(removals, wgtypes.PeerConfig{PublicKey: key, Remove: true})
	}
	return append(removals, updates...)
}

// allowedChanges returns the blocks that a peer lacks. Only if it has others, it returns all blocks as a replacement, because packets
// are dropped for a moment while the list is replaced.
func allowedChanges(present []net.IPNet, blocks []lease.Block) (changes []net.IPNet, replace bool) {
	has := map[netip.Prefix]bool{}
	for _, n := range present {
		has[prefixOf(&n)] = true
	}
	var all []net.IPNet
	for _, b := range blocks {
		all = append(all, *ipNetOf(b.Prefix))
		if !has[b.Prefix] {
			changes = append(changes, *ipNetOf(b.Prefix))
		}
		delete(has, b.Prefix)
	}
	if len(has) > 0 {
		return all, true
	}
	return changes, false
}
