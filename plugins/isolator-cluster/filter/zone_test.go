//go:build linux

package filter

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet/netlabel"
	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
)

const (
	frontOnly, bothNetworks, backOnly = "front", "back/internal,front", "back/internal"
	otherProject, preview             = "other", "pr;sealed"
)

// testZones are the zones of the team shop. On machine N, zone Z has the block 10.113.N.(32*Z)/27.
var testZones = []string{"", frontOnly, bothNetworks, backOnly, otherProject, preview}

func privateLabel(zone string) map[string]string {
	return map[string]string{clusternet.PrivateLabel: zone}
}

func addressIn(zone string, machine, n int) string {
	return fmt.Sprintf("10.113.%d.%d", machine, 32*slices.Index(testZones, zone)+n)
}

// newZones is like newMachines, but the leases also have the blocks of testZones.
func newZones(t *testing.T) (a, b *machine, outside space) {
	t.Helper()
	a, b, outside = newMachines(t)
	leases := []lease.Lease{leaseOf(1), leaseOf(2)}
	for n := range leases {
		for _, zone := range testZones {
			labels, err := netlabel.ParseLabels(privateLabel(zone))
			must(t, err)
			prefix := netip.MustParsePrefix(addressIn(zone, n+1, 0) + "/27")
			leases[n].Blocks = append(leases[n].Blocks, lease.Block{Group: lease.GroupOf("shop", labels), Prefix: prefix})
		}
	}
	for n, m := range []*machine{a, b} {
		m.view.Own, m.view.Peers["peer"] = leases[n], leases[1-n]
		m.setView()
	}
	return a, b, outside
}

func answerIf(isOpen bool, name string) string {
	if isOpen {
		return name
	}
	return refused
}

func TestPrivateNetworks(t *testing.T) {
	a, b, outside := newZones(t)
	outside.serve("outside", 80)
	a.serve("machine", 53)
	ordinary := []string{"", frontOnly, bothNetworks, otherProject}
	direct := map[string][]string{
		"": ordinary, frontOnly: {"", frontOnly, bothNetworks}, bothNetworks: {"", frontOnly, bothNetworks, backOnly},
		backOnly: {bothNetworks, backOnly}, otherProject: {"", otherProject}, preview: {preview},
	}
	forwarded := map[string][]string{
		"": ordinary, frontOnly: ordinary, bothNetworks: append(ordinary, backOnly), otherProject: ordinary, preview: {preview},
	}
	for n, zone := range testZones {
		a.start("server", addressIn(zone, 1, 1), privateLabel(zone), both(uint16(8000+n), 80)...)
		outside.expectBoth(fmt.Sprint("192.0.2.1:", 8000+n), "server")
	}
	a.start("stranger", "10.112.1.65", nil)
	for _, from := range testZones {
		for n, m := range []*machine{a, b} {
			t.Logf("from %q on machine %d", from, n+1)
			client := m.attach(addressIn(from, n+1, 2), privateLabel(from))
			for n, to := range testZones {
				client.expectBoth(addressIn(to, 1, 1)+":80", answerIf(slices.Contains(direct[from], to), "server"))
				client.expectBoth(fmt.Sprint("192.0.2.1:", 8000+n), answerIf(slices.Contains(forwarded[from], to), "server"))
			}
			client.expectBoth("192.0.2.100:80", answerIf(from != backOnly, "outside"))
			client.expect("tcp", "192.0.2.1:53", answerIf(from != backOnly, "machine"))
			client.expectBoth("10.112.1.65:80", refused)
		}
	}
}

func TestInternalContainerIsReachedAtItsOpenPorts(t *testing.T) {
	a, b, _ := newZones(t)
	labels := privateLabel(backOnly)
	labels[clusternet.ExposeLabel], labels[clusternet.RoutedLabel] = "80=billing", "81"
	db := a.start("db", addressIn(backOnly, 1, 1), labels)
	billing := b.start("billing", "10.112.2.65", map[string]string{clusternet.ExposeLabel: "80=shop,81=*"}, both(8081, 81)...)
	billing.expect("tcp", db.Address.String()+":80", "db")
	billing.expect("tcp", db.Address.String()+":81", refused)
	b.start("door", "10.112.2.129", nil).expect("tcp", db.Address.String()+":81", "db")

	sealed := a.attach(addressIn(preview, 1, 1), privateLabel(preview))
	for _, exposed := range []string{"10.112.2.65:80", "10.112.2.65:81", "192.0.2.2:8081"} {
		sealed.expect("tcp", exposed, "billing")
		db.expect("tcp", exposed, refused)
	}
}

// An agent of an earlier release ignores the zones in the leases.
func TestConfinedContainersAreStrangersToEarlierAgents(t *testing.T) {
	a, b, _ := newZones(t)
	withoutZones := func(l lease.Lease) lease.Lease {
		l.Blocks = slices.Clone(l.Blocks)
		for n := range l.Blocks {
			l.Blocks[n].Zone = ""
		}
		return l
	}
	b.view.Own, b.view.Peers["peer"] = withoutZones(b.view.Own), withoutZones(b.view.Peers["peer"])
	b.setView()
	b.start("db", "10.112.2.1", nil, both(5432, 80)...)
	for _, zone := range []string{frontOnly, backOnly, preview} {
		client := a.attach(addressIn(zone, 1, 1), privateLabel(zone))
		client.expectBoth("10.112.2.1:80", answerIf(zone == frontOnly, "db"))
		client.expectBoth("192.0.2.2:5432", answerIf(zone == frontOnly, "db"))
	}
}

func TestDownloadLeavesNoWayOut(t *testing.T) {
	a, _, outside := newZones(t)
	outside.serve("outside", 80)
	db := a.attach(addressIn(backOnly, 1, 1), privateLabel(backOnly))
	reconnect := func(downloading bool) {
		db.Downloading = downloading
		must(t, a.do(func() error { return a.filter.Remove(db.Address) }))
		must(t, a.do(func() error { return a.filter.Add(db.Container) }))
	}
	reconnect(true)
	download, err := db.dial(net.Dialer{}, "udp", "192.0.2.100:80")
	for range 2 {
		if got := ask(download, err, 5*time.Second); got == refused || got == silent {
			t.Fatalf("the download gets %q", got)
		}
	}
	reconnect(false)
	if got := ask(download, nil, 5*time.Second); got != refused {
		t.Errorf("the download's flow still gets %q", got)
	}
}

// A container that has outlived its block must not pass for the block's next owner, whether or not the plugin restarts.
func TestContainerWithoutItsBlockIsCutOff(t *testing.T) {
	a, _, outside := newZones(t)
	outside.serve("outside", 80)
	db := a.start("db", "10.112.1.1", nil)
	sealed := a.attach(addressIn(preview, 1, 1), privateLabel(preview))
	running, err := sealed.dial(net.Dialer{}, "udp", "192.0.2.100:80")
	ask(running, err, 5*time.Second)
	a.view.Own.Blocks = slices.Clone(a.view.Own.Blocks)
	a.view.Own.Blocks[len(a.view.Own.Blocks)-1].Group = lease.Group{Principal: "shop"}
	a.setView()
	if got := ask(running, nil, 300*time.Millisecond); got != silent {
		t.Errorf("a running flow gets %q", got)
	}
	sealed.expectBoth("10.112.1.1:80", silent)
	a.filter.Close()
	a.open(db.Container, sealed.Container)
	sealed.expectBoth("10.112.1.1:80", silent)
}

// Two teams whose networks have the same names have the same zone.
func TestContainerDoesntPassForAnotherTeamInItsZone(t *testing.T) {
	a, _, _ := newZones(t)
	db := a.start("db", "10.112.1.65", nil)
	stale := a.attach(addressIn(frontOnly, 1, 1), privateLabel(frontOnly))
	a.view.Own.Blocks = slices.Clone(a.view.Own.Blocks)
	n := slices.IndexFunc(a.view.Own.Blocks, func(b lease.Block) bool { return b.Prefix.Contains(stale.Address) })
	a.view.Own.Blocks[n].Principal = "billing"
	a.setView()
	stale.expectBoth(db.Address.String()+":80", silent)
}
