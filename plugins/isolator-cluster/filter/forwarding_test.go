//go:build linux

package filter

import (
	"net"
	"strings"
	"testing"
)

// addNetwork connects a machine to a second network, and returns a server there. Both networks use the machine as their router.
func (m *machine) addNetwork(outside space) space {
	behind := newSpace(m.t)
	m.ip("link add eth1 up type veth peer name eth0 netns %s; addr add 198.51.100.1/24 dev eth1", behind.path())
	behind.ip("link set eth0 up; addr add 198.51.100.2/24 dev eth0; route add default via 198.51.100.1")
	outside.ip("route add 198.51.100.0/24 via 192.0.2.1")
	behind.serve("behind", 80)
	return behind
}

func (m *machine) forwarding() string {
	return m.sh("cd /proc/sys/net/ipv4; grep . ip_forward conf/*/forwarding | grep -v :0 || true")
}

func TestMachineIsNoRouter(t *testing.T) {
	a, _, outside := newMachines(t)
	outside.serve("outside", 80)
	behind := a.addNetwork(outside)
	web := a.start("web", "10.112.1.1", nil, both(31000, 80)...)
	eventually(t, "the new device forwards", func() bool { return strings.Contains(a.forwarding(), "eth1") })
	web.expectBoth("198.51.100.2:80", "behind")
	behind.expectBoth("198.51.100.1:31000", "web")
	outside.expectBoth("198.51.100.2:80", silent)
	behind.expectBoth("192.0.2.100:80", silent)
	if on := a.forwarding(); strings.Contains(on, "ip_forward") {
		t.Errorf("a Docker that starts now leaves out its policy DROP:\n%s", on)
	}

	a.sh("sysctl -qw net.ipv4.ip_forward=1; nft add table ip other '{ chain c { }; }'") // a new chain triggers a check right away
	eventually(t, "the operator's choice applies", func() bool {
		return !strings.Contains(a.sh("nft list chain ip mezzo-a forward"), "eth1")
	})
	outside.expectBoth("198.51.100.2:80", "behind")
	a.filter.Close()
	must(t, a.do(func() error { return Destroy("a") }))
	outside.expectBoth("198.51.100.2:80", "behind")
}

func TestContainersOutliveAnotherProgramsForwarding(t *testing.T) {
	a, _, outside := newMachines(t)
	outside.serve("outside", 80)
	web := a.start("web", "10.112.1.1", nil)
	a.sh("sysctl -qw net.ipv4.ip_forward=1; sysctl -qw net.ipv4.ip_forward=0; nft add table ip other '{ chain c { }; }'")
	eventually(t, "the veth forwards again", func() bool { return strings.Contains(a.forwarding(), VethPrefix) })
	web.expectBoth("192.0.2.100:80", "outside")
}

func TestLastAgentTurnsForwardingOff(t *testing.T) {
	a, _, _ := newMachines(t)
	a.filter.Close()
	a.sh("ip link add kept type bridge; sysctl -qw net.ipv4.conf.kept.forwarding=1")
	a.instance = "second"
	a.open()
	a.filter.Close()
	must(t, a.do(func() error { return Destroy("a") }))
	if on := a.forwarding(); !strings.Contains(on, "eth0") {
		t.Errorf("the second agent is left with %q", on)
	}
	must(t, a.do(func() error { return Destroy("second") }))
	if on := a.forwarding(); on != "conf/kept/forwarding:1\n" {
		t.Errorf("the machine is left with %q", on)
	}
}

// With the module br_netfilter, the frames between a bridge's ports pass the firewall as if they were forwarded.
func TestBridgesKeepBridging(t *testing.T) {
	a, _, _ := newMachines(t)
	a.ip("link add guests up type bridge nf_call_iptables 1")
	var guests []space
	for n, address := range []net.IP{{198, 51, 100, 1}, {198, 51, 100, 2}} {
		guest := newSpace(t)
		a.ip("link add port%d up master guests type veth peer name eth0 netns %s", n, guest.path())
		guest.ip("link set eth0 up; addr add %s/24 dev eth0", address)
		guests = append(guests, guest)
	}
	a.filter.Close()
	a.open()
	guests[1].serve("guest", 80)
	guests[0].expectBoth("198.51.100.2:80", "guest")
}
