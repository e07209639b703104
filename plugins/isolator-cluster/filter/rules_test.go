//go:build linux

package filter

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
)

// No test is parallel, because asTask moves the whole process.

func TestGroupsReachOnlyThemselves(t *testing.T) {
	a, b, _ := newMachines(t)
	web, other := a.start("web", "10.112.1.1", nil), a.start("other", "10.112.1.65", nil)
	a.start("cache", "10.112.1.2", nil)
	b.start("db", "10.112.2.1", nil)
	web.expectBoth("10.112.1.2:80", "cache 10.112.1.1:")
	web.expectBoth("10.112.2.1:80", "db 10.112.1.1:")
	for _, address := range []string{"10.112.1.2:80", "10.112.2.1:80"} {
		other.expectBoth(address, refused)
		a.expectBoth(address, refused)
	}
}

func TestRefusalThroughTheTunnelComesFromTheContainer(t *testing.T) {
	a, b, _ := newMachines(t)
	b.start("db", "10.112.2.1", nil)
	leaked := b.count("postrouting", `oifname "mzw0" ip saddr != 10.112.2.1`)
	a.start("other", "10.112.1.65", nil).expectBoth("10.112.2.1:80", refused)
	if leaked() {
		t.Error("a refusal has a source that WireGuard would drop")
	}
}

func TestExposedPorts(t *testing.T) {
	a, b, _ := newMachines(t)
	b.start("db", "10.112.2.1", map[string]string{clusternet.ExposeLabel: "80/tcp=billing,81/udp=*,81/tcp=unknown"})
	billing, third := a.start("billing", "10.112.1.65", nil), a.start("third", "10.112.1.129", nil)
	billing.expect("tcp", "10.112.2.1:80", "db 10.112.1.65:")
	billing.expect("udp", "10.112.2.1:80", refused)
	billing.expect("tcp", "10.112.2.1:81", refused)
	third.expect("tcp", "10.112.2.1:80", refused)
	third.expect("udp", "10.112.2.1:81", "db")
	b.expect("udp", "10.112.2.1:81", refused)
}

func TestRoutedPorts(t *testing.T) {
	a, b, _ := newMachines(t)
	b.start("web", "10.112.2.1", map[string]string{clusternet.RoutedLabel: "80"})
	door := a.start("door", "10.112.1.129", nil)
	door.expect("tcp", "10.112.2.1:80", "web 10.112.1.129:")
	door.expect("udp", "10.112.2.1:80", refused)
	door.expect("tcp", "10.112.2.1:81", refused)
	a.start("other", "10.112.1.65", nil).expect("tcp", "10.112.2.1:80", refused)
}

func from(address string) net.Dialer {
	return net.Dialer{LocalAddr: net.UDPAddrFromAddrPort(netip.MustParseAddrPort(address))}
}

func TestSourcesAreChecked(t *testing.T) {
	a, _, outside := newMachines(t)
	db, other := a.start("db", "10.112.1.1", nil), a.start("other", "10.112.1.65", nil)
	arrived := db.count("prerouting", "udp dport 80")
	other.ip("addr add 10.112.1.9/32 dev eth0")
	other.expectWith(from("10.112.1.9:0"), "udp", "10.112.1.1:80", silent)
	outside.ip("addr add 10.112.2.9/32 dev lan; route add 10.112.1.0/24 via 192.0.2.1")
	outside.expectWith(from("10.112.2.9:0"), "udp", "10.112.1.1:80", silent)
	outside.expectWith(from("192.0.2.100:0"), "udp", "10.112.1.1:80", silent)
	arrivedAtMachine := a.count("input", "udp dport 90")
	outside.expectWith(from("10.112.2.9:0"), "udp", "192.0.2.1:90", silent)
	if arrived() || arrivedAtMachine() {
		t.Error("a packet with a false source, or from the wire, has arrived")
	}
}

func TestNoIPv6FromContainers(t *testing.T) {
	a, _, _ := newMachines(t)
	web := a.start("web", "10.112.1.1", nil)
	a.serve("machine", 90)
	a.ip("addr add fd00::1/64 dev %s nodad", VethName("a", web.Address))
	web.ip("addr add fd00::2/64 dev eth0 nodad")
	web.expect("tcp", "169.254.1.1:90", "machine 10.112.1.1:")
	web.expect("tcp", "[fd00::1]:90", silent)
}

func TestRangeStaysOffTheWire(t *testing.T) {
	a, _, outside := newMachines(t)
	leaked := outside.count("prerouting", "ip daddr 10.112.0.0/12")
	a.ip("route del 10.112.0.0/12")
	a.start("web", "10.112.1.1", nil).expectBoth("10.112.2.1:80", silent)
	if leaked() {
		t.Error("a packet for a container has left by the default route")
	}
}

func TestOutsideIsMasqueraded(t *testing.T) {
	a, _, outside := newMachines(t)
	outside.serve("outside", 80)
	web := a.start("web", "10.112.1.1", nil)
	web.expectBoth("192.0.2.100:80", "outside 192.0.2.1:")
	web.expectWith(from("10.112.1.1:40000"), "udp", "192.0.2.100:80", "outside 192.0.2.1:40000")
	kept := 0
	for _, port := range []string{":31000", ":31001"} { // try two ports, because SNAT might pick the same port by chance
		if strings.HasSuffix(web.expectWith(from("10.112.1.1"+port), "udp", "192.0.2.100:80", "outside"), port) {
			kept++
		}
	}
	if kept == 2 {
		t.Error("a container can choose an offered port as its source")
	}
}

func TestTasksAreMarkedBehindNAT(t *testing.T) {
	a, b, _ := newMachines(t)
	a.view.Own.Endpoint = netip.MustParseAddrPort("198.51.100.1:5054")
	a.setView()
	b.start("db", "10.112.2.1", nil, both(31000, 80)...)
	a.start("other", "10.112.1.65", nil).expectBoth("192.0.2.2:31000", refused)
}

func TestSegmentsFitTheTunnel(t *testing.T) {
	a, b, _ := newMachines(t)
	b.start("db", "10.112.2.1", nil)
	conn, err := a.start("web", "10.112.1.1", nil).dial(net.Dialer{}, "tcp", "10.112.2.1:80")
	must(t, err)
	raw, err := conn.(*net.TCPConn).SyscallConn()
	must(t, err)
	must(t, raw.Control(func(fd uintptr) {
		if size, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG); err != nil || size > 1360 || size < 1300 {
			t.Errorf("segments have %d bytes with an MTU of 1400: %v", size, err)
		}
	}))
}

func TestForwardedPortsAreForPeople(t *testing.T) {
	a, b, outside := newMachines(t)
	a.start("db", "10.112.1.1", nil, both(31000, 80)...)
	a.run("", "sysctl", "-qw", "net.ipv4.conf.all.rp_filter=1") // as on Red Hat's systems
	outside.expectBoth("192.0.2.1:31000", "db 192.0.2.100:")
	outside.expectWith(from("192.0.2.100:62000"), "udp", "192.0.2.1:31000", "db")
	a.expectBoth("192.0.2.1:31000", "db 192.0.2.1:")
	a.expectBoth("127.0.0.1:31000", "db 169.254.1.1:")
	b.expectBoth("192.0.2.1:31000", "db 192.0.2.2:")
	b.expectWith(net.Dialer{LocalAddr: &net.TCPAddr{Port: 62000}}, "tcp", "192.0.2.1:31000", "db")
	a.expectBoth("192.0.2.100:31000", refused) // the same port of another machine
}

func TestForwardedPortsRefuseTasks(t *testing.T) {
	a, b, _ := newMachines(t)
	public := map[string]string{clusternet.ExposeLabel: "81/tcp=*,81/udp=*"}
	a.start("db", "10.112.1.1", public, append(both(31000, 80), both(31001, 81)...)...)
	a.serve("machine", 90)
	check := func(s space) {
		t.Helper()
		s.expectBoth("192.0.2.1:31000", refused)
		s.expectBoth("192.0.2.1:31001", "db")
		s.expect("tcp", "192.0.2.1:90", "machine")
	}
	check(a.start("near", "10.112.1.65", nil).space)
	check(b.start("far", "10.112.2.65", nil).space)
	asTask(t, func() {
		check(a.space)
		check(b.space)
		a.expectBoth("127.0.0.1:31000", refused)
	})
	for _, m := range []*machine{a, b} { // simulate a container of isolator-cni on each machine
		bridged := newSpace(t)
		m.sh("sysctl -qw net.ipv4.ip_forward=1") // as the CNI bridge plugin does
		m.ip("link add mezzo0 up type veth peer name eth0 netns %s; addr add 10.44.0.1/24 dev mezzo0", bridged.path())
		bridged.ip("link set eth0 up; addr add 10.44.0.5/24 dev eth0; route add default via 10.44.0.1")
		m.run("table ip cni { chain c { type nat hook postrouting priority 100; ip saddr 10.44.0.0/24 masquerade; }; }\n", "nft", "-f", "-")
		check(bridged)
	}
}

func TestLoopbackStaysClosed(t *testing.T) {
	a, _, _ := newMachines(t)
	web := a.start("web", "10.112.1.1", nil, both(31000, 80)...)
	arrived := a.count("input", "ip daddr 127.0.0.1")
	web.run("", "sysctl", "-qw", "net.ipv4.conf.eth0.route_localnet=1")
	web.ip("addr del 127.0.0.1/8 dev lo")
	web.expectBoth("127.0.0.1:90", silent)
	if arrived() {
		t.Error("a container has reached the machine's loopback address")
	}
}

func TestFlowsFollowTheForwardedPort(t *testing.T) {
	a, _, outside := newMachines(t)
	conn, err := outside.dial(net.Dialer{}, "udp", "192.0.2.1:31000")
	expect := func(want string) {
		t.Helper()
		if got := ask(conn, err, 5*time.Second); !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	expect(refused)
	first := a.start("first", "10.112.1.1", nil, both(31000, 80)...)
	expect("first")
	a.remove(first)
	a.start("unrelated", "10.112.1.1", nil)
	expect(refused)
	a.start("second", "10.112.1.65", nil, both(31000, 80)...)
	expect("second")
}

func TestNewestListeningDoorGetsThePorts(t *testing.T) {
	a, b, outside := newMachines(t)
	labels := map[string]string{clusternet.FrontDoorLabel: "443:80"}
	old := a.start("old", "10.112.1.130", labels)
	outside.expect("tcp", "192.0.2.1:443", "old 192.0.2.100:")
	for _, s := range []space{a.space, old.space, a.start("near", "10.112.1.1", nil).space, b.start("far", "10.112.2.1", nil).space} {
		s.expect("tcp", "192.0.2.1:443", "old")
	}
	asTask(t, func() { a.expect("tcp", "127.0.0.1:443", "old") })
	kept, err := outside.dial(net.Dialer{}, "tcp", "192.0.2.1:443")

	next := a.attach("10.112.1.129", labels)
	time.Sleep(3 * doorInterval)
	outside.expect("tcp", "192.0.2.1:443", "old")
	next.serve("new", 80)
	eventually(t, "the new door answers", func() bool { return strings.HasPrefix(outside.expect("tcp", "192.0.2.1:443", ""), "new") })
	if got := ask(kept, err, 5*time.Second); !strings.HasPrefix(got, "old") {
		t.Errorf("a connection to the old door: %s", got)
	}
	a.remove(next)
	outside.expect("tcp", "192.0.2.1:443", "old")
}

func TestNewDoorWaitsForHTTPAndTCP(t *testing.T) {
	for _, order := range [][2]int{{80, 82}, {82, 80}} {
		t.Run(fmt.Sprint(order), func(t *testing.T) {
			a, _, outside := newMachines(t)
			labels := map[string]string{clusternet.FrontDoorLabel: "8000:80,443:81,5432:82"}
			a.start("old", "10.112.1.130", map[string]string{clusternet.FrontDoorLabel: "8000:80,5432:80"})
			eventually(t, "the old door has started", func() bool { return !a.filter.members()[0].starting })
			next := a.attach("10.112.1.129", labels)
			next.serve("new", order[0])
			time.Sleep(3 * doorInterval)
			outside.expect("tcp", "192.0.2.1:8000", "old")
			outside.expect("tcp", "192.0.2.1:5432", "old")
			next.serve("new", order[1])
			eventually(t, "the new door answers", func() bool { return strings.HasPrefix(outside.expect("tcp", "192.0.2.1:8000", ""), "new") })
		})
	}
}

func TestDoorWinsOverTasks(t *testing.T) {
	a, _, outside := newMachines(t)
	web := a.start("web", "10.112.1.1", nil, both(5432, 80)...)
	a.start("door", "10.112.1.130", map[string]string{clusternet.FrontDoorLabel: "5432:80"})
	outside.expect("tcp", "192.0.2.1:5432", "door")
	web.expect("tcp", "192.0.2.1:5432", "door")
	late := Container{Address: netip.MustParseAddr("10.112.1.2"), Forwards: both(5432, 80)}
	if err := a.do(func() error { return a.filter.Add(late) }); err == nil || !strings.Contains(err.Error(), "the front door has port 5432") {
		t.Errorf("a task after the door: got %v", err)
	}
}

func TestTwoAgentsOnOneMachine(t *testing.T) {
	a, _, outside := newMachines(t)
	second := &machine{space: a.space, instance: "second", view: viewOf(3, 1)}
	second.view.Own.Endpoint = a.view.Own.Endpoint
	second.open()
	a.view.Peers["second"] = second.view.Own
	a.setView()
	second.start("db", "10.112.3.1", nil, both(31000, 80)...)
	a.start("web", "10.112.1.1", nil).expectBoth("10.112.3.1:80", "db 10.112.1.1:")
	other := a.start("other", "10.112.1.65", nil)
	other.expectBoth("10.112.3.1:80", refused)
	other.expectBoth("192.0.2.1:31000", refused)
	outside.expectBoth("192.0.2.1:31000", "db")
	a.expectBoth("127.0.0.1:31000", "db")
}
