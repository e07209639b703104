//go:build linux

package filter

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
)

func TestRulesOutliveThePlugin(t *testing.T) {
	a, _, outside := newMachines(t)
	db, web := a.start("db", "10.112.1.1", nil, both(31000, 80)...), a.start("web", "10.112.1.2", nil)
	other := a.start("other", "10.112.1.65", nil)
	kept, err := outside.dial(net.Dialer{}, "tcp", "192.0.2.1:31000")
	check := func() {
		t.Helper()
		web.expectBoth("10.112.1.1:80", "db")
		other.expectBoth("10.112.1.1:80", refused)
		if got := ask(kept, err, 5*time.Second); !strings.HasPrefix(got, "db") {
			t.Errorf("an older connection: %s", got)
		}
	}
	a.filter.Close()
	check()
	view := a.view
	a.view = lease.View{}
	a.open(db.Container, web.Container, other.Container)
	check()
	a.view = view
	a.setView()
	check()

	a.filter.Close()
	a.open(db.Container, other.Container)
	web.expect("tcp", "10.112.1.1:80", silent)
}

func TestDamageIsRepaired(t *testing.T) {
	a, _, _ := newMachines(t)
	a.start("db", "10.112.1.1", nil)
	other := a.start("other", "10.112.1.65", nil)
	size := func() int { return len(a.run("", "nft", "list ruleset")) }
	whole := size()
	damages := []string{"flush ruleset", "flush chain ip mezzo-a admit", "flush set ip mezzo-a peers", "delete table ip6 mezzo-a"}
	for _, damage := range damages {
		a.run("", "nft", damage)
		eventually(t, "the table is whole after "+damage, func() bool { return size() == whole })
		other.expect("tcp", "10.112.1.1:80", refused)
	}
}

// Operators inspect the rules with nft, so nft must be able to parse its own listing of them.
func TestNftReadsWhatItLists(t *testing.T) {
	a, _, _ := newMachines(t)
	a.start("db", "10.112.1.1", nil, both(31000, 80)...)
	saved := a.run("", "nft", "list ruleset")
	var kept []string
	for line := range strings.Lines(saved) {
		if !strings.Contains(line, "socket cgroupv2") { // on a hybrid cgroup v1/v2 system, nft can't resolve the cgroup's path
			kept = append(kept, line)
		}
	}
	newSpace(t).run(strings.Join(kept, ""), "nft", "-f", "-")
}

func TestBlockChangesItsGroup(t *testing.T) {
	a, b, _ := newMachines(t)
	a.start("db", "10.112.1.1", nil)
	web := b.start("web", "10.112.2.1", nil)
	conn, err := web.dial(net.Dialer{}, "udp", "10.112.1.1:80")
	if got := ask(conn, err, 5*time.Second); !strings.HasPrefix(got, "db") {
		t.Fatal(got)
	}
	next := leaseOf(2)
	next.Blocks[0].Principal = "billing"
	a.view.Peers = map[string]lease.Lease{"next": next}
	a.setView()
	if got := ask(conn, err, 5*time.Second); got != refused {
		t.Errorf("the block's next owner continues a flow: %s", got)
	}
}

func TestManyBlocksOfDifferentSizes(t *testing.T) {
	a, b, _ := newMachines(t)
	for n := range 4000 {
		block := lease.Block{
			Group:  lease.Group{Principal: fmt.Sprint("team", n%50)},
			Prefix: netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(112 + (n+16)/256), byte(n + 16), 0}), 24),
		}
		a.view.Peers[fmt.Sprint(n)] = lease.Lease{Blocks: []lease.Block{block}}
	}
	a.view.Peers["peer"] = lease.Lease{Blocks: []lease.Block{{Group: lease.Group{Principal: "shop"}, Prefix: netip.MustParsePrefix("10.112.2.0/24")}}}
	a.setView()
	db, web := a.start("db", "10.112.1.1", nil), b.start("web", "10.112.2.130", nil)
	web.expect("tcp", "10.112.1.1:80", "db")
	a.filter.Close()
	a.open(db.Container)
	web.expect("tcp", "10.112.1.1:80", "db")
}

func TestBadAddresses(t *testing.T) {
	a, _, outside := newMachines(t)
	if err := a.filter.Add(Container{Address: netip.MustParseAddr("10.112.7.1")}); err == nil {
		t.Error("an address without a block was accepted")
	}
	a.view.Network.Range = netip.MustParsePrefix("192.0.0.0/12")
	if err := a.do(func() error { return a.filter.SetView(a.view) }); err == nil || !strings.Contains(err.Error(), "192.0.2.1 of eth0") {
		t.Errorf("a range with the machine's address: %v", err)
	}
	a.serve("machine", 90)
	outside.expect("tcp", "192.0.2.1:90", "machine")
}

// BenchmarkAddAndRemove adds and removes 100 containers at once. Each has a routed port, so removing it also deletes its flows.
func BenchmarkAddAndRemove(b *testing.B) {
	a, _, _ := newMachines(b)
	for b.Loop() {
		var all sync.WaitGroup
		for n := range 100 {
			all.Go(func() {
				c := Container{Address: netip.AddrFrom4([4]byte{10, 112, 1, byte(n)})}
				c.Labels.Routed = []uint16{80}
				for _, step := range []func() error{func() error { return a.filter.Add(c) }, func() error { return a.filter.Remove(c.Address) }} {
					if err := a.do(step); err != nil {
						b.Error(err)
					}
				}
			})
		}
		all.Wait()
	}
}
