//go:build linux

package mesh

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
)

const (
	ethernetMTU = 1500
	// overhead is what WireGuard adds to a packet over IPv6. Over IPv4 it's 20 bytes less, but a peer may use either.
	overhead = 80
	// lookupInterval is how often the endpoint's name is resolved.
	lookupInterval = time.Minute
)

// addressFinder resolves the host in the endpoint setting to an address.
type addressFinder struct {
	host    string
	address netip.Addr // the last address that host resolved to
	expires time.Time
}

// find returns the host's address. The zero address means that the caller should use the machine's own address.
func (f *addressFinder) find(ctx context.Context) (netip.Addr, error) {
	if address, err := netip.ParseAddr(f.host); err == nil || f.host == "" {
		return address, nil
	}
	if time.Now().Before(f.expires) {
		return f.address, nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	all, err := net.DefaultResolver.LookupNetIP(ctx, "ip", f.host)
	if err != nil {
		return f.address, fmt.Errorf("the endpoint's name %s doesn't resolve: set endpoint to an address in the plugin cluster", f.host)
	}
	for i := range all {
		all[i] = all[i].Unmap()
	}
	// Many machines resolve their own name to 127.0.1.1, which is of no use to others.
	all = slices.DeleteFunc(all, func(a netip.Addr) bool { return a.IsLoopback() || !lease.Usable(a) })
	slices.SortFunc(all, netip.Addr.Compare) // IPv4 first
	f.address, f.expires = cmp.Or(all...), time.Now().Add(lookupInterval)
	return f.address, nil
}

// underlay is the machine's own network, over which the tunnel runs.
type underlay struct {
	// address is where other machines reach this machine. Behind NAT, it's not a local address.
	address netip.Addr
	// links maps each of the machine's addresses to the index of its interface.
	links  map[netip.Addr]int
	routes []netlink.Route // IPv4, in the main table
	// device and mtu describe the interface that the tunnel's packets use. device is empty if there is none.
	device string
	mtu    int
}

// readUnderlay reads the machine's network. If address is zero, it uses the address of the interface with the default route.
func readUnderlay(address netip.Addr) (u underlay, err error) {
	if u.routes, err = listRoutes(); err != nil {
		return u, err
	}
	addresses, err := dump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return u, fmt.Errorf("list the machine's addresses: %w", err)
	}
	u.links = map[netip.Addr]int{}
	way := defaultRoute(u.routes)
	var first, onWay netip.Addr
	for _, a := range addresses {
		ip := addrOf(a.IP)
		u.links[ip] = a.LinkIndex
		if ip.IsGlobalUnicast() {
			first = cmp.Or(first, ip)
		}
		if ip.IsGlobalUnicast() && a.LinkIndex == way.LinkIndex {
			onWay = cmp.Or(onWay, ip)
		}
	}
	u.address = cmp.Or(address, addrOf(way.Src), onWay, first, netip.AddrFrom4([4]byte{127, 0, 0, 1}))
	u.readMTU(cmp.Or(u.links[u.address], way.LinkIndex), way)
	return u, nil
}

// otherAddresses returns the machine's IPv4 addresses other than the endpoint's, as many as fit into a lease.
func (u underlay) otherAddresses() []netip.Addr {
	all := slices.SortedFunc(maps.Keys(u.links), netip.Addr.Compare)
	all = slices.DeleteFunc(all, func(a netip.Addr) bool { return a == u.address || !a.Is4() || !a.IsGlobalUnicast() })
	return all[:min(len(all), lease.MaxAddresses)]
}

func (u *underlay) readMTU(index int, way netlink.Route) {
	u.mtu = ethernetMTU
	link, err := netlink.LinkByIndex(index)
	if err != nil || link.Attrs().Flags&net.FlagLoopback != 0 {
		return
	}
	u.device, u.mtu = link.Attrs().Name, link.Attrs().MTU
	if way.LinkIndex == index && way.MTU > 0 {
		u.mtu = min(u.mtu, way.MTU)
	}
}

// tunnelMTU returns the configured MTU if it fits the interface, or else the largest MTU that fits. The error is only a warning.
func (u underlay) tunnelMTU(configured int) (int, error) {
	fits := min(u.mtu-overhead, maxMTU)
	switch {
	case fits < minMTU:
		return minMTU, fmt.Errorf("%s has an MTU of only %d, so the tunnel's packets are fragmented: raise it to %d or more", u.device, u.mtu, minMTU+overhead)
	case configured > fits && u.device != "":
		return fits, fmt.Errorf("containers have an MTU of %d instead of the configured %d, because %s has %d and WireGuard needs %d of it",
			fits, configured, u.device, u.mtu, overhead)
	}
	return cmp.Or(configured, fits), nil
}

func (u underlay) endpoint(port uint16) netip.AddrPort { return netip.AddrPortFrom(u.address, port) }

func (u underlay) has(a netip.Addr) bool { return a.IsLoopback() || u.links[a] != 0 }

// overlaps checks the cluster's address range against the machine's network. The first error means that a local network lies inside
// the range. The second means that the range hides part of a wider route, which is fine if the operator has set the range aside.
func (u underlay) overlaps(addresses netip.Prefix) (conflict, hidden error) {
	const advice = "set another range in the masters' plugin cluster"
	if addresses.Contains(u.address) {
		conflict = fmt.Errorf("the range %s contains the machine's address: %s", addresses, advice)
	}
	for _, r := range u.routes {
		switch to := prefixOf(r.Dst); {
		case r.Protocol == routeProtocol || to.Bits() <= 1 || !to.Overlaps(addresses): // VPNs replace the default route with two /1 routes
		case to.IsSingleIP() && r.Gw == nil: // a route to a container
		case to.Bits() < addresses.Bits():
			hidden = fmt.Errorf("the range %s hides a part of the machine's route to %s: if other machines have such addresses, %s", addresses, to, advice)
		default:
			conflict = fmt.Errorf("the range %s overlaps the machine's route to %s: %s", addresses, to, advice)
		}
	}
	return conflict, hidden
}

// defaultRoute returns the preferred default route, which the kernel lists first. It returns a zero Route if there is none.
func defaultRoute(routes []netlink.Route) netlink.Route {
	for _, r := range routes {
		if prefixOf(r.Dst).Bits() <= 0 && r.LinkIndex != 0 {
			return r
		}
	}
	return netlink.Route{}
}

// dump runs a netlink listing, and retries if the listing is interrupted. Interruptions happen while containers are starting.
func dump[T any](list func() ([]T, error)) (all []T, err error) {
	for range 10 {
		if all, err = list(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			return all, err
		}
	}
	return all, nil // the list may be incomplete, but the reconciler's next pass lists again
}

func addrOf(ip net.IP) netip.Addr {
	a, _ := netip.AddrFromSlice(ip)
	return a.Unmap()
}

func prefixOf(n *net.IPNet) netip.Prefix {
	if n == nil {
		return netip.Prefix{}
	}
	bits, _ := n.Mask.Size()
	return netip.PrefixFrom(addrOf(n.IP), bits)
}

func ipNetOf(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}
