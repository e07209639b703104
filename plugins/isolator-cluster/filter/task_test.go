//go:build linux

package filter

import (
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"

	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
)

// A load balancer or a load test on the agent's network makes many short connections to one port of another agent.
func TestTasksMakeManyConnections(t *testing.T) {
	a, b, _ := newMachines(t)
	b.serve("machine", 90)
	connect := func(s space, network string) {
		t.Helper()
		must(t, s.do(func() error {
			for n := range 6000 {
				conn, err := net.DialTimeout(network, "192.0.2.2:90", 5*time.Second)
				got := ask(conn, err, 5*time.Second)
				if err == nil {
					_ = conn.Close()
				}
				if !strings.HasPrefix(got, "machine") {
					t.Errorf("%s connection %d: %s", network, n, got)
					break
				}
			}
			return nil
		}))
	}
	asTask(t, func() {
		connect(a.space, "tcp")
		connect(a.space, "udp")
	})
}

// A task's source port must stay unchanged, because gossip protocols use it to identify their peers.
func TestTasksKeepTheirSourcePort(t *testing.T) {
	a, b, _ := newMachines(t)
	b.serve("machine", 90)
	asTask(t, func() { a.expectWith(from("192.0.2.1:31500"), "udp", "192.0.2.2:90", "machine 192.0.2.1:31500") })
}

func TestTasksAreKnownAtAnyAddress(t *testing.T) {
	a, b, outside := newMachines(t)
	b.start("db", "10.112.2.1", nil, both(31000, 80)...)
	a.ip("addr add 192.0.2.11/24 dev eth0")
	asTask(t, func() { a.expectWith(from("192.0.2.11:0"), "udp", "192.0.2.2:31000", refused) })
	for _, usual := range []string{"128", "255"} {
		outside.run("", "sysctl", "-qw", "net.ipv4.ip_default_ttl="+usual)
		outside.expectBoth("192.0.2.2:31000", "db")
	}
}

// Outgoing flows must get ephemeral source ports. Other ports aren't safe to use: NFS servers trust ports below 1024, and
// the ports that the agent offers belong to other tasks.
func TestContainersLeaveFromOrdinaryPorts(t *testing.T) {
	a, _, outside := newMachines(t)
	outside.serve("outside", 80)
	outside.ip("addr add 198.51.100.100/24 dev lan")
	web, twin := a.start("web", "10.112.1.1", nil), a.start("twin", "10.112.1.2", nil)
	expect := func(c container, port int, server, machine string) {
		t.Helper()
		d := net.Dialer{LocalAddr: &net.TCPAddr{Port: port}}
		_, seen, _ := strings.Cut(c.expectWith(d, "tcp", server+":80", "outside "+machine+":"), " ")
		if got, _ := netip.ParseAddrPort(seen); got.Port() < 32768 || got.Port() > 60999 {
			t.Errorf("a connection from port %d arrives from %s", port, seen)
		}
	}
	expect(web, 700, "192.0.2.100", "192.0.2.1")
	for n := range 20 {
		expect(web, 31000+n, "192.0.2.100", "192.0.2.1")
		expect(web, 40000+n, "192.0.2.100", "192.0.2.1")
		expect(twin, 40000+n, "192.0.2.100", "192.0.2.1") // web has just used this source port
	}
	a.ip("addr add 198.51.100.1/24 dev eth0")
	eventually(t, "the second subnet gets its own address", func() bool {
		return strings.HasPrefix(web.expect("tcp", "198.51.100.100:80", "outside"), "outside 198.51.100.1:")
	})
	expect(web, 701, "198.51.100.100", "198.51.100.1")
}

func TestTasksAreKnownAtAnAgentsOtherAddresses(t *testing.T) {
	a, b, outside := newMachines(t)
	b.start("db", "10.112.2.1", nil, both(31000, 80)...)
	b.ip("addr add 192.0.2.12/24 dev eth0")
	peer := a.view.Peers["peer"]
	peer.Addresses = []netip.Addr{netip.MustParseAddr("192.0.2.12")}
	a.view.Peers = map[string]lease.Lease{"peer": peer}
	a.setView()
	a.start("stranger", "10.112.1.65", nil).expectBoth("192.0.2.12:31000", refused)
	outside.expect("tcp", "192.0.2.12:31000", "db")
}

// breakLacking simulates missing kernel modules. It replaces each expression for which m.lacks returns true with an
// extension that doesn't exist. The kernel then returns the same error as for a missing module.
func (m *machine) breakLacking(chains []chain) {
	for _, c := range chains {
		for _, r := range c.rules {
			for n, e := range r {
				if m.lacks(e) {
					r[n] = &expr.Match{Name: "missing", Info: new(xt.Unknown{0, 0, 0, 0, 0, 0, 0, 0})}
				}
			}
		}
	}
}

func TestKernelsWithoutTheSocketExpression(t *testing.T) {
	isSocket := func(e expr.Any) bool { _, is := e.(*expr.Socket); return is }
	isExtension := func(e expr.Any) bool { _, is := e.(*expr.Match); return is }
	for name, c := range map[string]struct {
		lacks  func(expr.Any) bool
		people string // the answer that local processes other than tasks get at a forwarded port
	}{
		"WSL2":                  {isSocket, "db"},
		"without the extension": {func(e expr.Any) bool { return isSocket(e) || isExtension(e) }, refused},
	} {
		t.Run(name, func(t *testing.T) {
			a, b, outside := newMachines(t)
			a.filter.Close()
			a.lacks = c.lacks
			a.open()
			a.start("db", "10.112.1.1", nil, both(31000, 80)...)
			b.start("db", "10.112.2.1", nil, both(31000, 80)...)
			a.start("web", "10.112.1.2", nil).expectBoth("10.112.2.1:80", "db")
			outside.expectBoth("192.0.2.1:31000", "db")
			for _, port := range []string{"127.0.0.1:31000", "192.0.2.2:31000"} {
				asTask(t, func() { a.expectBoth(port, refused) })
				a.expectBoth(port, c.people)
			}
			if limitation := a.filter.Limitation(); (limitation != nil) != (c.people == refused) {
				t.Errorf("the limitation is %v", limitation)
			}
		})
	}
}
