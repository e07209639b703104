//go:build linux

package resolver

import (
	"net"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"
	"github.com/vishvananda/netlink"

	"github.com/mezzo-cluster/mezzo/internal/container/taskdns"
)

// subnetsAge is how long a container's local subnets are cached. They can change, because bridges are created on demand.
const subnetsAge = 2 * time.Second

// localSubnets caches the subnets that are local to this machine, as a container sees them. The zero value is ready to use.
type localSubnets struct {
	mu      sync.Mutex
	subnets []*net.IPNet
	read    time.Time
}

// withoutMisleading drops remote containers' addresses that are also in a local subnet, because they'd lead to the wrong container.
func (c *container) withoutMisleading(records []dns.RR) []dns.RR {
	return slices.DeleteFunc(records, func(r dns.RR) bool {
		if r.Header().Ttl != taskdns.RemoteTTL {
			return false
		}
		switch r := r.(type) {
		case *dns.A:
			return c.isLocal(r.A)
		case *dns.AAAA:
			return c.isLocal(r.AAAA)
		}
		return false
	})
}

// isLocal reports whether the container's packets to an address stay on this machine.
func (c *container) isLocal(address net.IP) bool {
	c.local.mu.Lock()
	defer c.local.mu.Unlock()
	if time.Since(c.local.read) >= subnetsAge {
		if subnets, err := c.readLocalSubnets(); err == nil { // on error, links are probably changing, so the next query tries again
			c.local.subnets, c.local.read = subnets, time.Now()
		}
	}
	return slices.ContainsFunc(c.local.subnets, func(subnet *net.IPNet) bool { return subnet.Contains(address) })
}

// readLocalSubnets returns the subnets of the machine's closed bridges (see closedBridges). A bridge without a gateway
// has no address, so the result also includes the subnets of the container's own links to those bridges.
func (c *container) readLocalSubnets() ([]*net.IPNet, error) {
	links, err := netlink.LinkList()
	if err != nil {
		return nil, err
	}
	bridges, ports := closedBridges(links)
	subnets, err := subnetsOf(bridges)
	if err != nil || c.network == nil {
		return subnets, err
	}
	err = inNetwork(c.network, func() error {
		own, err := netlink.LinkList()
		if err != nil {
			return err
		}
		attached := map[int]bool{}
		for _, l := range own {
			attached[l.Attrs().Index] = l.Type() == "veth" && ports[l.Attrs().ParentIndex]
		}
		more, err := subnetsOf(attached)
		subnets = append(subnets, more...)
		return err
	})
	return subnets, err
}

// closedBridges returns the bridges that have only containers attached, and the ports of those bridges, by link index.
// It leaves out a bridge with a tunnel or a network card, because such a bridge can span machines.
func closedBridges(links []netlink.Link) (bridges, ports map[int]bool) {
	bridges, ports = map[int]bool{}, map[int]bool{}
	for _, l := range links {
		bridges[l.Attrs().Index] = l.Type() == "bridge"
	}
	for _, l := range links {
		if toContainer := l.Type() == "veth" && l.Attrs().NetNsID >= 0; !toContainer {
			delete(bridges, l.Attrs().MasterIndex)
		}
	}
	for _, l := range links {
		ports[l.Attrs().Index] = bridges[l.Attrs().MasterIndex]
	}
	return bridges, ports
}

func subnetsOf(links map[int]bool) (subnets []*net.IPNet, _ error) {
	addresses, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	for _, a := range addresses {
		if links[a.LinkIndex] {
			subnets = append(subnets, a.IPNet)
		}
	}
	return subnets, err
}
