//go:build linux

package filter

import (
	"cmp"
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
)

type setName string

// The sets and maps that are built from the leases.
const (
	groupMap     setName = "groups"      // from a block to its group's number
	doorBlockSet setName = "door_blocks" // the blocks of front doors
	agentSet     setName = "agents"      // the other agents' addresses
	tagReaderSet setName = "tag_readers" // the agents that can read tags
	tagMap       setName = "tags"        // from a tag to its group's number
	peerSet      setName = "peers"       // each of this agent's blocks, paired with the groups of its team that it's connected to
)

// The sets and maps that are built from the containers.
const (
	vethSet     setName = "veths"      // each veth, paired with its container's address
	internalSet setName = "internal"   // the containers that have no way out
	exposedSet  setName = "exposed"    // each exposed port, paired with a group that may reach it
	publicSet   setName = "public"     // ports that are exposed to everybody
	routedSet   setName = "routed"     // ports that front doors reach
	doorPortSet setName = "door_ports" // the container ports that front doors listen on
	portMap     setName = "ports"      // forwarded ports that other groups' tasks can't use
	ownerSet    setName = "owners"     // each port in portMap, paired with the groups of its team that may use it
	openPortMap setName = "open_ports" // forwarded ports that everybody can use
	boundSet    setName = "bound"      // forwarded ports that are open only at some addresses
	bindingSet  setName = "bindings"   // each port in boundSet, paired with such an address
)

func newSets(table *nftables.Table) map[setName]*nftables.Set {
	address, proto, port, mark := nftables.TypeIPAddr, nftables.TypeInetProto, nftables.TypeInetService, nftables.TypeMark
	tuple := nftables.MustConcatSetType
	sets := map[setName]*nftables.Set{
		groupMap:     {KeyType: address, IsMap: true, DataType: mark},
		doorBlockSet: {KeyType: address},
		agentSet:     {KeyType: address},
		tagReaderSet: {KeyType: address},
		tagMap:       {KeyType: mark, IsMap: true, DataType: mark},
		ownerSet:     {KeyType: tuple(proto, port, mark)},
		vethSet:      {KeyType: tuple(nftables.TypeIFName, address)},
		peerSet:      {KeyType: tuple(address, mark)},
		internalSet:  {KeyType: address},
		exposedSet:   {KeyType: tuple(address, proto, port, mark)},
		publicSet:    {KeyType: tuple(address, proto, port)},
		routedSet:    {KeyType: tuple(address, proto, port)},
		doorPortSet:  {KeyType: tuple(address, proto, port)},
		boundSet:     {KeyType: tuple(proto, port)},
		bindingSet:   {KeyType: tuple(address, proto, port)},
		portMap:      {KeyType: tuple(proto, port), IsMap: true, DataType: tuple(address, port)},
		openPortMap:  {KeyType: tuple(proto, port), IsMap: true, DataType: tuple(address, port)},
	}
	var id uint32
	for name, set := range sets {
		id++
		set.Table, set.Name, set.ID = table, string(name), id
	}
	return sets
}

// element is a key of a set or a map, in the kernel's encoding.
type element struct {
	set setName
	key string
}

// contents maps elements to their values. Elements of sets have no value.
type contents map[element]string

// without returns the elements of c that are missing from the other contents, or have a different value there.
func (c contents) without(other contents) contents {
	rest := contents{}
	for e, value := range c {
		if had, found := other[e]; !found || had != value {
			rest[e] = value
		}
	}
	return rest
}

// These functions encode the parts of keys and values. Each part is padded to a multiple of four bytes.

func addressKey(a netip.Addr) string { return string(a.AsSlice()) }

func portKey(port uint16) string { return string(portBytes(port)) + "\x00\x00" }

func serviceKey(protocol string, port uint16) string {
	return string([]byte{protocolNumber(protocol), 0, 0, 0}) + portKey(port)
}

func deviceKey(name string) string { return name + string(make([]byte, unix.IFNAMSIZ-len(name))) }

func protocolNumber(name string) byte {
	if name == clusternet.UDP {
		return unix.IPPROTO_UDP
	}
	return unix.IPPROTO_TCP
}

// leases is the part of a lease.View that the nftables table needs. It's immutable.
type leases struct {
	view lease.View
	// blockBits is the prefix length of the smallest block. Larger blocks are split to that size, so one hash lookup finds a group.
	blockBits int
	// groups maps each group to its number, encoded as a key. A group keeps its number for as long as it has a block.
	groups map[lease.Group]string
	owners map[string]lease.Group // the reverse of groups
	zones  map[string][]zone      // by principal
	// forwardedTo has, for the number of each group on this agent, the numbers of the groups that may use its forwarded ports.
	forwardedTo map[string][]string
	lastGroup   uint32
	contents    contents
}

func (l *leases) next(view lease.View) *leases {
	next := &leases{
		view: view, groups: map[lease.Group]string{}, owners: map[string]lease.Group{}, lastGroup: l.lastGroup, contents: contents{},
	}
	blocks := slices.Clone(view.Own.Blocks)
	for _, peer := range view.Peers {
		blocks = append(blocks, peer.Blocks...)
	}
	next.addAgents()
	blocks = slices.DeleteFunc(blocks, func(b lease.Block) bool { return !next.isInRange(b) })
	next.blockBits = view.Network.Range.Bits()
	for _, block := range blocks {
		next.blockBits = max(next.blockBits, block.Prefix.Bits())
		if next.groups[block.Group] = cmp.Or(next.groups[block.Group], l.groups[block.Group]); next.groups[block.Group] == "" {
			next.lastGroup++
			next.groups[block.Group] = string(number(next.lastGroup))
		}
	}
	for _, block := range blocks {
		next.addBlock(block)
	}
	next.addTags(blocks)
	next.addZones()
	return next
}

func (l *leases) isInRange(b lease.Block) bool {
	return l.view.Network.Range.Contains(b.Prefix.Addr()) && b.Prefix.Bits() >= l.view.Network.Range.Bits()
}

// addAgents adds the other agents' addresses. An address goes into tagReaderSet only if all agents at that address can read tags.
func (l *leases) addAgents() {
	untagged := map[netip.Addr]bool{}
	for _, peer := range l.view.Peers {
		for _, address := range append([]netip.Addr{peer.Endpoint.Addr().Unmap()}, peer.Addresses...) {
			if address.Is4() && !address.IsLoopback() && !l.view.Network.Range.Contains(address) {
				untagged[address] = untagged[address] || !peer.ReadsTags
			}
		}
	}
	for address := range untagged {
		l.contents[element{agentSet, addressKey(address)}] = ""
		if !untagged[address] {
			l.contents[element{tagReaderSet, addressKey(address)}] = ""
		}
	}
}

// partsOf splits a block to the size of the smallest one, and returns the keys of the parts.
func (l *leases) partsOf(block lease.Block) (keys []string) {
	first := binary.BigEndian.Uint32(block.Prefix.Masked().Addr().AsSlice())
	for part := range uint32(1) << (l.blockBits - block.Prefix.Bits()) {
		keys = append(keys, string(binary.BigEndian.AppendUint32(nil, first+part<<(32-l.blockBits))))
	}
	return keys
}

func (l *leases) addBlock(block lease.Block) {
	l.owners[l.groups[block.Group]] = block.Group
	for _, key := range l.partsOf(block) {
		l.contents[element{groupMap, key}] = l.groups[block.Group]
		if block.Kind == lease.FrontDoor {
			l.contents[element{doorBlockSet, key}] = ""
		}
	}
}

// groupOf returns the number of an address's group, or "" if the address is in no block.
func (l *leases) groupOf(address netip.Addr) string {
	return l.contents[element{groupMap, addressKey(netip.PrefixFrom(address, l.blockBits).Masked().Addr())}]
}

// loses reports whether any current block is missing from the newer leases, or belongs to a different group there.
func (l *leases) loses(newer *leases) bool {
	for e, group := range l.contents {
		if address, _ := netip.AddrFromSlice([]byte(e.key)); e.set == groupMap && newer.groupOf(address) != group {
			return true
		}
	}
	return false
}

func containerContents(instance string, l *leases, containers map[netip.Addr]*member) contents {
	c := contents{}
	// If two containers ask for the same port, the newer container gets it. A front door, however, always wins over an ordinary container.
	members, owners := slices.SortedFunc(maps.Values(containers), comparePrecedence), map[string]string{}
	members = slices.DeleteFunc(members, func(m *member) bool { return !l.isInItsZone(m.Container) })
	for _, m := range members {
		address := addressKey(m.Address)
		c[element{vethSet, deviceKey(VethName(instance, m.Address)) + address}] = ""
		if m.Labels.Private.Internal() && !m.Downloading {
			c[element{internalSet, address}] = ""
		}
		for _, port := range m.Labels.Routed {
			c[element{routedSet, address + serviceKey(clusternet.TCP, port)}] = ""
		}
		c.addExposures(l, m.Container)
		c.addForwards(m.Container)
		for _, f := range m.Forwards {
			owners[serviceKey(f.Protocol, f.MachinePort)] = l.groupOf(m.Address)
		}
	}
	for port, group := range owners {
		for _, client := range l.forwardedTo[group] {
			c[element{ownerSet, port + client}] = ""
		}
	}
	for _, m := range members {
		c.addDoorPorts(m.Container)
	}
	c.addBindings(members)
	return c
}

func (c contents) addExposures(l *leases, container Container) {
	for _, e := range container.Labels.Exposures {
		port := addressKey(container.Address) + serviceKey(e.Protocol, e.Port)
		if e.Principal == clusternet.Everybody {
			c[element{publicSet, port}] = ""
			continue
		}
		if doors, found := l.groups[lease.Group{Principal: e.Principal, Kind: lease.FrontDoor}]; found {
			c[element{exposedSet, port + doors}] = ""
		}
		for _, client := range l.zones[e.Principal] {
			c[element{exposedSet, port + client.number}] = ""
		}
	}
}

// addForwards adds a container's port mappings. Call it after addExposures, because it reads publicSet.
func (c contents) addForwards(container Container) {
	address := addressKey(container.Address)
	for _, f := range container.Forwards {
		outer, set := serviceKey(f.Protocol, f.MachinePort), portMap
		if _, public := c[element{publicSet, address + serviceKey(f.Protocol, f.ContainerPort)}]; public {
			set = openPortMap
		}
		delete(c, element{openPortMap, outer}) // an earlier container's entry in openPortMap would take precedence
		c[element{set, outer}] = address + portKey(f.ContainerPort)
	}
}

func (c contents) addDoorPorts(container Container) {
	address := addressKey(container.Address)
	for _, f := range container.Labels.FrontDoor {
		c[element{openPortMap, serviceKey(f.Protocol, f.MachinePort)}] = address + portKey(f.ContainerPort)
		c[element{doorPortSet, address + serviceKey(f.Protocol, f.ContainerPort)}] = ""
	}
}
