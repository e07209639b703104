//go:build linux

package filter

import (
	"bytes"
	"cmp"
	"context"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Needs lists the traffic that the machine's other firewalls must allow. Those firewalls belong to the operator, so
// Mezzo doesn't change them and only suggests commands.
type Needs struct {
	// Address is the machine's address. Other machines connect to the ports in the TCP and UDP fields.
	Address netip.Addr `json:"address"`
	TCP     []uint16   `json:"tcp"`
	UDP     []uint16   `json:"udp"`
	// Range is the containers' address range, if there are containers. Services lists the machine's TCP ports that containers use.
	Range    netip.Prefix `json:"range"`
	Services []uint16     `json:"services"`

	peers []netip.Addr
}

// Blockage is a firewall that doesn't meet the Needs.
type Blockage struct {
	// Problem names the firewall, and what it blocks.
	Problem string `json:"problem"`
	// Command is a shell command, to be run as root, that opens the firewall persistently.
	Command string `json:"command"`
}

// opening lists the traffic that one firewall blocks and has to allow.
type opening struct {
	tcp, udp   []uint16
	services   bool // containers can't reach the ports in Needs.Services
	forwarding bool
}

// FindBlockages returns the machine's firewalls that block traffic listed in n. It changes nothing.
func FindBlockages(ctx context.Context, n Needs) ([]Blockage, error) {
	found := findLegacyBlockage(ctx, n)
	err := withChains(func(t *tracer, chains []*nftables.Chain) error {
		var firewalls []*firewall
		for _, c := range chains {
			n.trace(t, c, func() *opening {
				f := identify(c, t.path)
				at := slices.IndexFunc(firewalls, func(other *firewall) bool { return other.name == f.name })
				if at < 0 {
					at, firewalls = len(firewalls), append(firewalls, f)
				}
				return &firewalls[at].opening
			})
		}
		for _, f := range firewalls {
			found = append(found, f.blockage())
		}
		return nil
	})
	return found, err
}

// trace simulates the needed traffic in chain c. If c drops some of it, trace calls blame to get the firewall's list of
// blocked traffic, and adds the dropped traffic to that list.
func (n Needs) trace(t *tracer, c *nftables.Chain, blame func() *opening) {
	const someVeth, someTunnel, natDone = VethPrefix + "0", TunnelPrefix + "0", 1 << 7
	if *c.Hooknum != *nftables.ChainHookInput && *c.Hooknum != *nftables.ChainHookForward {
		return
	}
	drops := func(p packet) bool {
		p.protocol, p.port = cmp.Or(p.protocol, unix.IPPROTO_TCP), cmp.Or(p.port, ordinaryPort)
		p.state, p.status = expr.CtStateBitNEW, p.status|natDone
		return t.drops(c, p)
	}
	device, clients := n.outside()
	container := n.Range.Addr().Next()
	if *c.Hooknum == *nftables.ChainHookForward {
		flows := []packet{
			{in: someVeth, out: device, source: container},
			{in: someVeth, out: someTunnel, source: container, destination: container},
			{in: someTunnel, out: someVeth, source: container, destination: container},
			{in: device, out: someVeth, destination: container, status: statusRedirected},
		}
		if n.Range.IsValid() && !isIptables(c, "FORWARD") && slices.ContainsFunc(flows, drops) { // in iptables, keepPassage adds accept rules
			blame().forwarding = true
		}
		return
	}
	// A port counts as closed only if every client is dropped. A firewall that admits some machines was set up that way on purpose.
	isClosed := func(protocol byte, port uint16) bool {
		return len(clients) > 0 && !slices.ContainsFunc(clients, func(client netip.Addr) bool {
			return !drops(packet{in: device, source: client, destination: n.Address, protocol: protocol, port: port})
		})
	}
	for _, port := range n.TCP {
		if isClosed(unix.IPPROTO_TCP, port) {
			o := blame()
			o.tcp = append(o.tcp, port)
		}
	}
	for _, port := range n.UDP {
		if isClosed(unix.IPPROTO_UDP, port) {
			o := blame()
			o.udp = append(o.udp, port)
		}
	}
	for _, port := range n.Services {
		if n.Range.IsValid() && drops(packet{in: someVeth, source: container, destination: n.Address, port: port}) {
			blame().services = true
		}
	}
}

// outside returns the network device that has the machine's address, and sample client addresses to test with. The clients are the known
// peers, if any. Otherwise, they're the device's neighbors, plus the machine's own address as a stand-in for the rest of the subnet.
func (n Needs) outside() (device string, clients []netip.Addr) {
	const enough = 16
	if !n.Address.Is4() || n.Address.IsLoopback() {
		return "", nil
	}
	clients = slices.Clone(n.peers)
	addresses, _ := netlink.AddrList(nil, netlink.FAMILY_V4) // on error, the device is unknown
	at := slices.IndexFunc(addresses, func(a netlink.Addr) bool { return a.IP.Equal(n.Address.AsSlice()) })
	if at >= 0 {
		device = deviceOf(addresses[at])
	}
	if len(clients) == 0 {
		clients = append(clients, n.Address)
		neighbors, _ := netlink.NeighList(0, netlink.FAMILY_V4)
		for _, neighbor := range neighbors {
			if address, ok := netip.AddrFromSlice(neighbor.IP.To4()); ok && at >= 0 && neighbor.LinkIndex == addresses[at].LinkIndex {
				clients = append(clients, address)
			}
		}
	}
	return device, clients[:min(len(clients), enough)]
}

// findLegacyBlockage checks iptables-legacy, whose rules aren't visible through nftables. It only finds chains that drop by default.
func findLegacyBlockage(ctx context.Context, n Needs) []Blockage {
	if tables, _ := os.ReadFile("/proc/thread-self/net/ip_tables_names"); !bytes.Contains(tables, []byte("filter")) || !n.Range.IsValid() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	rules, _ := exec.CommandContext(ctx, "iptables-legacy", "--wait", "--list-rules").Output() // on error, nothing is found
	isClosed := func(chain string) bool {
		drops := regexp.MustCompile(`(?m)^(-P ` + chain + ` DROP|-A ` + chain + ` -j (DROP|REJECT))`)
		return drops.Match(rules) && !bytes.Contains(rules, []byte("-A "+chain+" -i "+VethPrefix))
	}
	f := iptables("iptables-legacy")
	if f.forwarding = isClosed("FORWARD"); isClosed("INPUT") {
		f.tcp, f.udp, f.services = n.TCP, n.UDP, true
	}
	if !f.forwarding && !f.services {
		return nil
	}
	return []Blockage{f.blockage()}
}
