//go:build linux

package filter

import (
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
)

// The containers of a principal that have the same private networks are a group with its own blocks. So an address tells its zone on
// every machine. As between teams, the receiving agent decides who may connect. But an internal container must not get to the
// receivers that admit everybody, such as the internet, so its own agent checks its flows, too.

// zone is one of a principal's groups, other than its front doors.
type zone struct {
	clusternet.Private

	number string // as in leases.groups
}

// addZones finds the principals' zones, and works out which of them may connect to each of this agent's blocks.
func (l *leases) addZones() {
	l.zones, l.forwardedTo = map[string][]zone{}, map[string][]string{}
	for g, number := range l.groups {
		if private, ok := g.Private(); ok {
			l.zones[g.Principal] = append(l.zones[g.Principal], zone{private, number})
		}
	}
	for _, block := range l.view.Own.Blocks {
		if !l.isInRange(block) {
			continue
		}
		l.forwardedTo[l.groups[block.Group]] = l.clientsOf(block.Group, clusternet.Private.ReachesForwarded)
		parts := l.partsOf(block)
		for _, peer := range l.clientsOf(block.Group, clusternet.Private.Reaches) {
			for _, part := range parts {
				l.contents[element{peerSet, part + peer}] = ""
			}
		}
	}
}

// clientsOf returns the numbers of the groups that a relation of package clusternet admits to the containers of a local group.
func (l *leases) clientsOf(server lease.Group, admits func(client, server clusternet.Private) bool) (numbers []string) {
	private, ok := server.Private()
	if !ok {
		return []string{l.groups[server]}
	}
	for _, client := range l.zones[server.Principal] {
		if admits(client.Private, private) {
			numbers = append(numbers, client.number)
		}
	}
	return numbers
}

// isInItsZone reports whether a container's block is for the container's private networks. A zone's block can be freed while a
// container still has an address in it, for example if the container outlives its kill. It must not act as the block's next owner.
func (l *leases) isInItsZone(c Container) bool {
	owner := l.owners[l.groupOf(c.Address)]
	return owner.Zone == c.Labels.Private.Zone() && (owner.Zone == "" || owner.Principal == c.Principal)
}

// confine lets a new flow of an internal container go on only if it leads straight to a container on one of its networks.
func (l layout) confine() []clause {
	toPeer := rule(valueIn(groupMap, destination.network(l.blockBits)), setPacketMark, in(peerSet, source.network(l.blockBits), packetMark))
	return []clause{
		rule(isNotRedirected, toPeer, clearPacketMark, returnToCaller),
		goTo("refuse"),
	}
}
