//go:build linux

package filter

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
)

func TestContainersReachTheirTeamsForwardedPorts(t *testing.T) {
	a, b, _ := newMachines(t)
	db := a.start("db", "10.112.1.1", nil, both(5432, 80)...)
	shop := []container{db, a.start("near", "10.112.1.2", nil), b.start("far", "10.112.2.1", nil)}
	billing := []container{a.start("near", "10.112.1.66", nil), b.start("far", "10.112.2.65", nil)}
	expect := func(clients []container, want string) {
		t.Helper()
		for _, c := range clients {
			c.expectBoth("192.0.2.1:5432", want)
		}
	}
	expect(shop, "db")
	expect(billing, refused)

	a.remove(db) // the port passes to the other team
	a.start("ledger", "10.112.1.65", nil, both(5432, 80)...)
	expect(shop[1:], refused)
	expect(billing, "ledger")
}

// Only the agent can tag a packet. A tag that a container writes into its own packets has no effect.
func TestContainersCannotChooseTheirTag(t *testing.T) {
	a, b, _ := newMachines(t)
	a.start("db", "10.112.1.1", nil, both(5432, 80)...)
	const shopsTag = "table ip own { chain c { type filter hook output priority 0; ip id set 0x0010 ip ttl set 192; }; }\n"
	for _, c := range []container{a.start("near", "10.112.1.65", nil), b.start("far", "10.112.2.65", nil)} {
		c.run(shopsTag, "nft", "-f", "-")
		c.expectBoth("192.0.2.1:5432", refused)
	}
	if got := tagsOf(a.view.Own.Blocks[0].Prefix)[0]; got != string(number(0x0010)) {
		t.Errorf("the tag of shop's block is %x", got)
	}
}

// An agent from an earlier release can't read tags, so it would forward a tagged packet from any team.
func TestOnlyAgentsThatReadTagsGetThem(t *testing.T) {
	a, b, _ := newMachines(t)
	a.start("db", "10.112.1.1", nil, both(5432, 80)...)
	earlier := leaseOf(1)
	earlier.ReadsTags, earlier.Blocks = false, nil
	b.view.Peers = map[string]lease.Lease{"peer": leaseOf(1), "on the same machine": earlier}
	b.setView()
	b.start("far", "10.112.2.1", nil).expectBoth("192.0.2.1:5432", refused)
}

func TestRivalsForAPortAreReported(t *testing.T) {
	a, _, outside := newMachines(t)
	expect := func(want string) {
		t.Helper()
		if err := a.do(a.filter.Rivalry); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	a.start("db", "10.112.1.1", nil, both(5432, 80)...)
	a.start("web", "10.112.1.2", nil, both(8080, 80)...)
	expect("")
	a.start("door", "10.112.1.129", map[string]string{clusternet.FrontDoorLabel: "5432:80"})
	eventually(t, "the door has the port", func() bool { return strings.HasPrefix(outside.expect("tcp", "192.0.2.1:5432", "d"), "door") })
	expect("a task has port 5432, but the front door")
	a.serve("machine", 8080)
	expect("a program on the machine listens on port 8080")
}
