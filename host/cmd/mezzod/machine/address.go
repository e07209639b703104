package machine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/prometheus/procfs"

	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
)

// chooseAddress sets the daemons' listen address, normally to the operator's --address. It picks one of the machine's
// own addresses if the flag is missing, is a public address behind NAT, or is a name that doesn't work on this machine.
func (m *Machine) chooseAddress(ctx context.Context, r *record) {
	given, found := r.Address, lookUp(ctx, r.Address)
	switch {
	case given == "":
		why := r.findAddress(nil)
		m.say("Using the address %s, %s. To choose another, pass --address.", r.Address, why)
	case isLocalName(given, found, r.Hostname):
		r.Alias = given
		why := r.findAddress(found)
		m.say("On this machine, the name %s doesn't lead to an address that others can reach. Using the address %s, %s. "+
			"To choose another, pass it as --address.", given, r.Address, why)
	case isTranslated(found):
		r.Alias, r.PublicAddress = given, cmp.Or(r.PublicAddress, given)
		why := r.findAddress(nil)
		m.say("%s is on none of this machine's interfaces, so it counts as its public address. The other machines will use %s, %s. "+
			"To choose another, pass both --address and --public-address.", given, r.Address, why)
	}
}

// lookUp resolves host on this machine. It returns nil on error.
func lookUp(ctx context.Context, host string) []netip.Addr {
	found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // checkAddress reports an unknown name
	for n := range found {
		found[n] = found[n].Unmap()
	}
	return found
}

// isLocalName reports whether a name refers to this machine, but doesn't resolve here to an address that others can reach.
// For example, Debian and Ubuntu map the machine's own name to 127.0.1.1, and some machines can't resolve their name at all.
func isLocalName(host string, found []netip.Addr, hostname string) bool {
	if net.ParseIP(host) != nil || strings.HasSuffix(host, "localhost") {
		return false
	}
	return slices.ContainsFunc(found, netip.Addr.IsLoopback) || len(found) == 0 && strings.EqualFold(host, hostname)
}

// isTranslated guesses whether the addresses reach this machine through NAT, as in a cloud. That's the case if they're all public
// and none is on this machine. Private addresses don't count, because an unknown private address is more likely a mistake.
func isTranslated(found []netip.Addr) bool {
	return len(found) > 0 && !slices.ContainsFunc(found, func(a netip.Addr) bool { return a.IsPrivate() || !a.IsGlobalUnicast() || isOwn(a) })
}

func isOwn(a netip.Addr) bool {
	l, err := net.Listen("tcp", netip.AddrPortFrom(a, 0).String())
	return err == nil && l.Close() == nil
}

// findAddress sets r.Address to one of this machine's addresses, trying the preferred ones first. It returns the reason for its choice.
func (r *record) findAddress(preferred []netip.Addr) (why string) {
	for _, a := range preferred {
		if a.IsGlobalUnicast() && isOwn(a) {
			r.Address = a.String()
			return "which that name also has"
		}
	}
	if r.Address = addressToward(r.Masters); r.Address != "" {
		return "from which this machine reaches the masters"
	}
	r.Address, why = mainAddress()
	return why
}

// addressToward returns the local address that this machine would use to reach a master, or "" if there's no route to any.
func addressToward(masters []string) string {
	for _, master := range masters {
		conn, err := net.Dial("udp", master) // dialing UDP only picks a route; it sends no packets
		if err != nil {
			continue
		}
		host, _, _ := net.SplitHostPort(conn.LocalAddr().String())
		_ = conn.Close()
		return host
	}
	return ""
}

// mainAddress picks one of this machine's addresses, and says why. It prefers IPv4, and the interface with the default route.
func mainAddress() (address, why string) {
	interfaces, _ := net.Interfaces() // on error, fall back to loopback
	preferred := defaultInterface()
	address, why = "127.0.0.1", "because this machine has no other, so no other machine can join"
	best := 0
	for _, i := range interfaces {
		addresses, _ := i.Addrs()
		for _, a := range addresses {
			network, ok := a.(*net.IPNet)
			if !ok || i.Flags&net.FlagUp == 0 || !network.IP.IsGlobalUnicast() {
				continue
			}
			rank := 1
			if network.IP.To4() != nil {
				rank++
			}
			if i.Name == preferred {
				rank += 2
			}
			if rank > best {
				best, address, why = rank, network.IP.String(), "of the interface "+i.Name
			}
		}
	}
	return address, why
}

// defaultInterface returns the name of the interface with the default route, or "".
func defaultInterface() string {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return ""
	}
	routes, _ := proc.NetRoute() // Linux lists the lowest metric first
	for _, route := range routes {
		if route.Destination == 0 && route.Mask == 0 {
			return route.Iface
		}
	}
	return ""
}

// checkAddress checks that r.Address belongs to this machine. It rejects a loopback address if the masters are on other machines.
func checkAddress(r *record) error {
	l, err := net.Listen("tcp", net.JoinHostPort(r.Address, "0"))
	if err != nil {
		return fmt.Errorf("%s isn't an address of this machine (%w); pass another --address, or none. "+
			"If a router translates it to this machine's, pass it as --public-address", r.Address, errors.Unwrap(err))
	}
	defer l.Close()
	if remoteauth.IsLoopback(l.Addr().String()) && len(r.Masters) > 0 && !remoteauth.IsLoopback(r.Masters[0]) {
		return fmt.Errorf("%s is a loopback address, which other machines can't reach; pass another --address, or none", r.Address)
	}
	return nil
}
