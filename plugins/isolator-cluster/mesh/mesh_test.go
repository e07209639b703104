//go:build linux

package mesh

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// pair returns two agents whose containers have reached each other.
func pair(c *cluster) (a, b *agent, onA, onB netip.Addr) {
	c.t.Helper()
	a, b = c.machine(1).start(), c.machine(2).start()
	onA, onB = a.container(shop), b.container(shop)
	a.awaitCall(onA, onB)
	b.awaitCall(onB, onA)
	return a, b, onA, onB
}

func TestPeersComeAndGo(t *testing.T) { peersComeAndGo(newCluster(t, "10.64.0.0/12")) }

func peersComeAndGo(c *cluster) {
	a, b, onA, onB := pair(c)
	third := c.machine(3).start()
	onThird := third.container(shop)
	third.awaitCall(onThird, onA)

	// WireGuard accepts an agent's packets only if their source is in that agent's blocks.
	stolen := onB.Next()
	third.do(func() error { return addAddress("lo", stolen.String()+"/32") })
	var sink net.PacketConn
	a.do(func() (err error) {
		sink, err = net.ListenPacket("udp4", netip.AddrPortFrom(onA, 53).String())
		return err
	})
	defer sink.Close()
	for _, from := range []netip.Addr{stolen, onThird} {
		third.do(func() error {
			conn, err := net.DialUDP("udp4", &net.UDPAddr{IP: from.AsSlice()}, &net.UDPAddr{IP: onA.AsSlice(), Port: 53})
			if err == nil {
				defer conn.Close()
				_, err = conn.Write([]byte("hello"))
			}
			return err
		})
	}
	if _, from, err := sink.ReadFrom(make([]byte, 9)); err != nil || addrOf(from.(*net.UDPAddr).IP) != onThird {
		c.t.Errorf("the first packet came from %v, want %s: %v", from, onThird, err)
	}

	third.Close()
	c.store.Delete(document.Key{Owner: "cluster", Name: document.AgentEntry(third.id)})
	c.eventually(func() error { return unless(len(a.View().Peers) == 1, "the agent that is gone is still a peer") })
	if third.call(onThird, onA) == nil {
		c.t.Error("an agent that is gone still reaches the others")
	}
	c.must(b.call(onB, onA))
}

func unless(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}

// scripts/cgroup2 runs this test in a virtual machine, whose kernel must have WireGuard.
func TestKernelWireGuard(t *testing.T) {
	c := newCluster(t, "10.64.0.0/12")
	if !c.machine(9).kernelHasWireGuard() {
		if os.Getenv("MEZZO_TEST_CGROUP2") != "" {
			t.Fatal("the kernel has no WireGuard")
		}
		t.Skip("the kernel has no WireGuard")
	}
	peersComeAndGo(c)
	if a := c.machine(4).start(); a.container(shop).IsValid() && a.device().Type() != "wireguard" {
		t.Errorf("the device is a %s", a.device().Type())
	}
}

func TestRestartAndReboot(t *testing.T) {
	c := newCluster(t, "10.64.0.0/12")
	a, b, onA, onB := pair(c)
	index := a.device().Attrs().Index
	a.Close()
	c.must(a.call(onA, onB))
	a.start()
	c.must(a.call(onA, onB))
	if a.device().Attrs().Index != index {
		t.Error("a new process has replaced the device")
	}

	c.store.SetRights(document.Rights{}) // no master
	for _, each := range []*agent{a, b} {
		each.reboot()
		each.startAlone()
	}
	if a.container(shop) != onA || b.container(shop) != onB {
		t.Fatal("the agents have other blocks after a reboot")
	}
	a.awaitCall(onA, onB)
}

func TestNewKeyKeepsTheBlocks(t *testing.T) {
	c := newCluster(t, "10.64.0.0/12")
	a, b, onA, onB := pair(c)
	before := a.View().Own
	a.Close()
	c.must(os.Remove(filepath.Join(a.dir, identityFile)))
	a.config.Endpoint = ":6000"
	a.start()
	c.eventually(func() error { return unless(b.View().Peers[a.id].Endpoint.Port() == 6000, "the peer has the old port") })
	b.awaitCall(onB, onA)
	if now := b.View().Peers[a.id]; now.PublicKey == before.PublicKey || !slices.Equal(now.Blocks, before.Blocks) {
		t.Errorf("the lease has changed from %+v to %+v", before, now)
	}
}

func TestUserspaceDies(t *testing.T) {
	c := newCluster(t, "10.64.0.0/12")
	a, _, onA, onB := pair(c)
	if a.kernelHasWireGuard() {
		t.Skip("the kernel has WireGuard")
	}
	kill := func() {
		pid := a.userspace()
		c.must(unless(pid > 0, "wireguard-go isn't running"))
		c.must(unix.Kill(pid, unix.SIGKILL))
		c.eventually(func() error { return unless(a.userspace() != pid, "wireguard-go is still running") })
	}
	kill()
	a.awaitCall(onA, onB)

	// With the mesh closed, nothing restarts wireguard-go. Packets still must not take the default route.
	a.Close()
	kill()
	c.eventually(func() error { return unless(a.device() == nil, "the device is still there") })
	a.do(func() error {
		routes, err := netlink.RouteGet(onB.AsSlice())
		return unless(errors.Is(err, unix.EHOSTUNREACH), "the range has the route %v: %v", routes, err)
	})

	a.start().awaitCall(onA, onB)
	a.powerOff()
	c.eventually(func() error { return unless(a.userspace() == 0, "wireguard-go outlives Remove") })
	a.do(func() error {
		routes, err := listRoutes()
		return unless(len(routes) == 2, "Remove has left the routes %v: %v", routes, err)
	})
}

func TestOneMachineNeedsNoWireGuard(t *testing.T) {
	c := newCluster(t, "10.64.0.0/12")
	a := c.machine(1)
	b := c.agentOn(2, a.net)
	a.config.WireGuardGo, b.config.WireGuardGo = "/missing", "/missing"
	if a.start().container(shop) == b.start().container(shop) {
		t.Error("two agents have the same block")
	}
	if a.device() != nil || b.device() != nil || len(a.Problems())+len(b.Problems()) > 0 {
		t.Errorf("want no device and no problem, got %q and %q", a.Problems(), b.Problems())
	}
	if !a.kernelHasWireGuard() {
		c.machine(3).start()
		c.awaitReport("the kernel has no WireGuard and /missing is missing: install")
		a.container(lease.Group{Principal: "local"})
	}
}

func TestBlocksGrowUntilTheRangeIsUsedUp(t *testing.T) {
	c := newCluster(t, "10.64.0.0/25")
	a := c.machine(1).start()
	a.container(shop)
	_, err := a.Blocks(t.Context(), shop, 60)
	c.must(err)
	c.eventually(func() error { return unless(len(a.View().Own.Blocks) == 2, "the agent hasn't asked ahead") })
	_, err = a.Blocks(t.Context(), shop, 128)
	c.must(err)
	if _, err := a.Blocks(t.Context(), lease.Group{}, 1); sdk.CodeOf(err) != sdk.ResourceExhausted || !strings.Contains(err.Error(), "is used up") {
		t.Errorf("got %v, want that the range is used up", err)
	}
}

func TestRangeOverlapsARoute(t *testing.T) {
	c := newCluster(t, "10.64.0.0/12")
	a := c.machine(1)
	route := &netlink.Route{Dst: ipNetOf(netip.MustParsePrefix("10.70.0.0/16")), Gw: net.IPv4(10, 7, 1, 254)}
	a.do(func() error { return netlink.RouteAdd(route) })
	const message = "the range 10.64.0.0/12 overlaps the machine's route to 10.70.0.0/16"
	if _, err := a.start().Blocks(t.Context(), shop, 1); err == nil || !strings.Contains(err.Error(), message) {
		t.Errorf("got %v, want %q", err, message)
	}
	c.awaitReport(message)
	a.do(func() error { return netlink.RouteDel(route) })
	c.awaitReport("{}")
	a.container(shop)

	a.do(func() error { return netlink.RouteAdd(route) })
	c.awaitReport(message)
	a.container(lease.Group{Principal: "later"})
}

func TestPortIsTaken(t *testing.T) {
	c := newCluster(t, "10.64.0.0/12")
	a, b := c.machine(1), c.machine(2)
	var other net.PacketConn
	a.do(func() (err error) {
		other, err = net.ListenPacket("udp4", ":5054")
		return err
	})
	onA, onB := a.start().container(shop), b.start().container(shop)
	c.awaitReport("another program has UDP port 5054")
	other.Close()
	b.awaitCall(onB, onA)
	c.awaitReport("{}")
}

// Even if no container is running, the agents detect that the tunnel's port is blocked, and notice when it's open again.
func TestPortIsBlocked(t *testing.T) {
	c := newCluster(t, "10.64.0.0/12")
	rule := netlink.NewRule()
	rule.Priority, rule.IPProto, rule.Dport, rule.Type = 1, unix.IPPROTO_UDP, netlink.NewRulePortRange(DefaultPort, DefaultPort), unix.RTN_BLACKHOLE
	c.must(netns.Do(c.router, func() error { return netlink.RuleAdd(rule) }))
	c.machine(1).start()
	c.machine(2).start()
	c.awaitReport("at 10.7.2.1:5054: if that machine is running, allow UDP port 5054")
	c.must(netns.Do(c.router, func() error { return netlink.RuleDel(rule) }))
	c.awaitReport("{}")
}

func TestSmallerMTU(t *testing.T) {
	c := newCluster(t, "10.64.0.0/12")
	a, b := c.machine(1), c.machine(2)
	b.do(func() error {
		link, _ := netlink.LinkByName("eth0")
		return netlink.LinkSetMTU(link, 1400)
	})
	b.config.MTU = 1420
	a.start()
	b.start()
	c.awaitReport("containers have an MTU of 1320 instead of the configured 1420, because eth0 has 1400")
	c.awaitReport("containers have an MTU of 1320, and up to 1420 on other agents")
	b.container(shop)
	if a.MTU() != 1420 || b.MTU() != 1320 || b.device().Attrs().MTU != 1320 {
		t.Errorf("got the MTUs %d and %d, and %d for the device", a.MTU(), b.MTU(), b.device().Attrs().MTU)
	}
}

func TestParseEndpoint(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"": " 5054", ":7": " 7", "m1": "m1 5054", "m1:7": "m1 7", "fd00::1": "fd00::1 5054", "[fd00::1]:7": "fd00::1 7", "0.0.0.0:7": " 7",
		"m1:0": "error", "m1:http": "error", "224.0.0.1": "error", "udp://m1:7": "error", "10.0.0.0/8": "error",
	} {
		host, port, err := parseEndpoint(text)
		got := fmt.Sprint(host, " ", port)
		if err != nil {
			got = "error"
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
