//go:build linux

package network

import (
	"errors"
	"fmt"
	"hash/crc32"
	"net"
	"net/netip"
	"os"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-cluster/filter"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

const containerInterface = "eth0"

// gateway is the address of the machine's end of every veth. It's link-local, so it doesn't use up an address in the cluster's range.
//
// It's set up as a local route, not as an interface address, because programs such as Open MPI and NCCL advertise the
// addresses of all interfaces. A peer that connected to this address would reach its own machine.
var gateway = netip.MustParseAddr("169.254.1.1")

// veth is a pair of interfaces that connects a container with the machine. There is no bridge: the machine routes every packet.
type veth struct {
	name     string // the interface name of the machine's end
	address  netip.Addr
	instance string
}

func vethOf(c isolator.Container, address netip.Addr) veth {
	return veth{filter.VethName(c.Instance, address), address, c.Instance}
}

// create makes the pair, with one end in the namespace at path. The pair carries no packets until start is called.
func (v veth) create(path string, mtu int) error {
	namespace, err := os.Open(path)
	if err != nil {
		return err
	}
	defer namespace.Close() //nolint:errcheck // the file is only a namespace handle, so a Close error is harmless
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU, attrs.HardwareAddr = v.name, mtu, hardwareAddress(gateway)
	attrs.NumTxQueues, attrs.NumRxQueues = 1, 1 // by default, the kernel allocates a queue for each CPU, and uses one
	pair := netlink.NewVeth(attrs)
	pair.PeerName, pair.PeerHardwareAddr = containerInterface, hardwareAddress(v.address)
	pair.PeerNamespace = netlink.NsFd(namespace.Fd())
	if err := netlink.LinkAdd(pair); err != nil {
		return fmt.Errorf("create veth %s: %w", v.name, err)
	}
	_ = v.startForwarding() // if this fails, the filter does it
	return nil
}

// startForwarding saves the filter a write to /proc/sys, which spins while other launches hold the kernel's lock for interfaces.
func (v veth) startForwarding() error {
	const forwarding = 1 // IPV4_DEVCONF_FORWARDING
	settings := nl.NewRtAttr(unix.IFLA_AF_SPEC, nil)
	ipv4 := settings.AddRtAttr(unix.AF_INET, nil).AddRtAttr(unix.IFLA_INET_CONF|unix.NLA_F_NESTED, nil)
	ipv4.AddRtAttr(forwarding, nl.Uint32Attr(1))
	return askKernel(unix.RTM_SETLINK, nl.NewRtAttr(unix.IFLA_IFNAME, nl.ZeroTerminated(v.name)), settings)
}

// remove deletes the pair. It succeeds if the pair doesn't exist.
//
// Each request to delete interfaces is slow: the kernel waits several times for all CPUs, and holds a lock that every launch needs.
// So remove moves the veth into an interface group, and deletes the group. One request then deletes the veths of all waiting callers.
func (v veth) remove() error {
	number := 1<<30 | crc32.ChecksumIEEE([]byte(v.instance))>>2 // far above the numbers that people give to their groups
	group := nl.NewRtAttr(unix.IFLA_GROUP, nl.Uint32Attr(number))
	err := askKernel(unix.RTM_SETLINK, nl.NewRtAttr(unix.IFLA_IFNAME, nl.ZeroTerminated(v.name)), group)
	if err == nil {
		err = askKernel(unix.RTM_DELLINK, group)
	}
	if err != nil && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("delete veth %s: %w", v.name, err)
	}
	return nil
}

// askKernel sends a request that selects interfaces by attributes. The functions of package netlink select them only by index.
func askKernel(kind int, attributes ...*nl.RtAttr) error {
	request := nl.NewNetlinkRequest(kind, unix.NLM_F_ACK)
	request.AddData(nl.NewIfInfomsg(unix.AF_UNSPEC))
	for _, a := range attributes {
		request.AddData(a)
	}
	_, err := request.Execute(unix.NETLINK_ROUTE, 0)
	return err
}

func (v veth) start(path string) error {
	outer := end{name: v.name, other: v.address, routes: []netlink.Route{
		{Dst: only(gateway), Type: unix.RTN_LOCAL, Table: unix.RT_TABLE_LOCAL, Scope: netlink.SCOPE_HOST},
		{Dst: only(v.address), Scope: netlink.SCOPE_LINK, Src: gateway.AsSlice()},
	}}
	if err := outer.start(); err != nil {
		return fmt.Errorf("set up veth %s: %w", v.name, err)
	}
	inner := end{name: containerInterface, own: v.address, other: gateway, routes: []netlink.Route{
		{Dst: only(gateway), Scope: netlink.SCOPE_LINK},
		{Gw: gateway.AsSlice()},
	}}
	if err := netns.Do(path, inner.start); err != nil {
		return fmt.Errorf("set up the container's %s: %w", containerInterface, err)
	}
	return nil
}

type end struct {
	name string
	// own is this end's address, or the zero value if it has none. other is the opposite end's address.
	own, other netip.Addr
	routes     []netlink.Route
}

// start sets up the interface, which is in the current thread's namespace.
func (e end) start() error {
	kernel, err := netlink.NewHandle(unix.NETLINK_ROUTE) // without a handle, each request would open a socket
	if err != nil {
		return err
	}
	defer kernel.Close()
	link, err := kernel.LinkByName(e.name)
	if err != nil {
		return err
	}
	// The network has no IPv6, so turn off link-local addresses. Otherwise, each end would probe for duplicates and look for routers.
	_ = kernel.LinkSetIP6AddrGenMode(link, nl.IN6_ADDR_GEN_MODE_NONE) // fails if the kernel has no IPv6 either
	if e.own.IsValid() {
		if err := kernel.AddrAdd(link, &netlink.Addr{IPNet: only(e.own), Broadcast: net.IPv4zero}); err != nil {
			return fmt.Errorf("add address %s: %w", e.own, err)
		}
	}
	if err := kernel.LinkSetUp(link); err != nil {
		return err
	}
	// Use a permanent entry, which doesn't count against the kernel's limit of 1,024 neighbors across all namespaces.
	index := link.Attrs().Index
	neighbor := &netlink.Neigh{LinkIndex: index, IP: e.other.AsSlice(), HardwareAddr: hardwareAddress(e.other), State: netlink.NUD_PERMANENT}
	if err := kernel.NeighSet(neighbor); err != nil {
		return fmt.Errorf("add neighbor %s: %w", e.other, err)
	}
	for _, route := range e.routes {
		route.LinkIndex = index
		if err := kernel.RouteAppend(&route); err != nil { // append, because every veth adds a route for the gateway
			return fmt.Errorf("add route %s: %w", route, err)
		}
	}
	return nil
}

func only(a netip.Addr) *net.IPNet {
	return &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(a.BitLen(), a.BitLen())}
}

// hardwareAddress derives a locally administered MAC address from an IP address.
func hardwareAddress(a netip.Addr) net.HardwareAddr {
	return append(net.HardwareAddr{0x02, 0x6d}, a.AsSlice()...)
}
