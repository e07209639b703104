//go:build linux

package network

import (
	"fmt"
	"net"
	"net/netip"
	"os"

	"github.com/vishvananda/netlink"

	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-cluster/filter"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// containerInterface is the name of a veth's end in its container.
const containerInterface = "eth0"

// gateway is the address of the machine's end of every veth. It's link-local, so it takes no address from the range.
var gateway = netip.MustParseAddr("169.254.1.1")

// veth is a pair of interfaces that connects a container with the machine. There is no bridge: the machine routes every packet.
type veth struct {
	name     string // of the machine's end
	address  netip.Addr
	instance string
}

func vethOf(c isolator.Container, address netip.Addr) veth {
	return veth{filter.VethName(c.Instance, address), address, c.Instance}
}

// create makes the pair, with one end in the namespace at path. It carries no packets until start is called.
func (v veth) create(path string, mtu int) error {
	namespace, err := os.Open(path)
	if err != nil {
		return err
	}
	defer namespace.Close() //nolint:errcheck // nothing is written through it
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU, attrs.HardwareAddr = v.name, mtu, hardwareAddress(gateway)
	attrs.NumTxQueues, attrs.NumRxQueues = 1, 1 // by default, the kernel allocates a queue for each CPU, and uses one
	pair := netlink.NewVeth(attrs)
	pair.PeerName, pair.PeerHardwareAddr = containerInterface, hardwareAddress(v.address)
	pair.PeerNamespace = netlink.NsFd(namespace.Fd())
	if err := netlink.LinkAdd(pair); err != nil {
		return fmt.Errorf("create veth %s: %w", v.name, err)
	}
	return nil
}

// start sets up both ends.
func (v veth) start(path string) error {
	if _, err := startEnd(v.name, gateway, v.address); err != nil {
		return fmt.Errorf("set up veth %s: %w", v.name, err)
	}
	err := netns.Do(path, func() error {
		index, err := startEnd(containerInterface, v.address, gateway)
		if err != nil {
			return err
		}
		return netlink.RouteAdd(&netlink.Route{LinkIndex: index, Gw: gateway.AsSlice()})
	})
	if err != nil {
		return fmt.Errorf("set up the container's %s: %w", containerInterface, err)
	}
	return nil
}

// startEnd gives an interface its address and a route to the other end, and returns its index.
func startEnd(name string, own, other netip.Addr) (index int, err error) {
	link, err := netlink.LinkByName(name)
	if err != nil {
		return 0, err
	}
	index = link.Attrs().Index
	if err := netlink.AddrAdd(link, &netlink.Addr{IPNet: only(own), Broadcast: net.IPv4zero}); err != nil {
		return 0, fmt.Errorf("add address %s: %w", own, err)
	}
	if err := netlink.LinkSetUp(link); err != nil {
		return 0, err
	}
	// All namespaces share the kernel's limit of 1,024 neighbors, which permanent entries don't count against.
	neighbor := &netlink.Neigh{LinkIndex: index, IP: other.AsSlice(), HardwareAddr: hardwareAddress(other), State: netlink.NUD_PERMANENT}
	if err := netlink.NeighSet(neighbor); err != nil {
		return 0, fmt.Errorf("add neighbor %s: %w", other, err)
	}
	if err := netlink.RouteAdd(&netlink.Route{LinkIndex: index, Dst: only(other), Scope: netlink.SCOPE_LINK}); err != nil {
		return 0, fmt.Errorf("add a route to %s: %w", other, err)
	}
	return index, nil
}

// only returns the network that has one address.
func only(a netip.Addr) *net.IPNet {
	return &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(a.BitLen(), a.BitLen())}
}

// hardwareAddress returns the locally administered MAC address of the end that has an IP address.
func hardwareAddress(a netip.Addr) net.HardwareAddr {
	return append(net.HardwareAddr{0x02, 0x6d}, a.AsSlice()...)
}
