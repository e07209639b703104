package leaser

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet/netlabel"
	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/plugintest"
)

var shop, billing = lease.Group{Principal: "shop"}, lease.Group{Principal: "billing"}

// masters simulates the masters: their document store, and the current leader's leaser.
type masters struct {
	*plugintest.Store

	t      *testing.T
	seen   document.Set
	leader *Leaser
	writes int
}

// withMasters runs a test on a fake clock.
func withMasters(t *testing.T, c Config, test func(*testing.T, *masters)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := &masters{Store: plugintest.NewStore("cluster"), t: t}
		m.SetRights(document.Rights{Leading: true})
		m.elect(c)
		test(t, m)
	})
}

func config(addresses string) Config {
	return Config{Range: addresses, BlockSize: 64, MaxBlocksPerAgent: 8}
}

func key(name string) document.Key { return document.Key{Owner: "cluster", Name: name} }

// elect replaces the leader with a new leaser, as after a failover.
func (m *masters) elect(c Config) {
	if m.leader != nil {
		m.leader.UpdateRights(document.Rights{})
	}
	m.leader = m.start(c, m.seen)
	m.settle()
}

// start returns a leaser that has the given documents, and believes that it leads.
func (m *masters) start(c Config, documents document.Set) *Leaser {
	l, err := New(m.t.Context(), sdk.Host{Instance: "cluster", Logger: slog.New(slog.DiscardHandler), Documents: m}, c)
	if err != nil {
		m.t.Fatal(err)
	}
	u := document.Update{Complete: true}
	for _, d := range documents {
		u.Put = append(u.Put, d)
	}
	l.UpdateDocuments(m.t.Context(), u)
	l.UpdateRights(document.Rights{Leading: true})
	m.t.Cleanup(func() { l.UpdateRights(document.Rights{}) })
	return l
}

func (m *masters) UpdateDocuments(ctx context.Context, u document.Update) error {
	m.seen.Apply(u)
	if len(u.Put) > 0 && m.seen[key(cursorName)].Version == u.Put[0].Version {
		m.writes++
	}
	return m.leader.UpdateDocuments(ctx, u)
}

func (m *masters) settle() {
	for range 10 {
		if err := m.Deliver(m.t.Context(), m); err != nil {
			m.t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
	}
}

func request(n int, wants ...lease.Want) lease.Request {
	sum := sha256.Sum256(fmt.Append(nil, n))
	return lease.Request{
		Hostname: fmt.Sprint("m", n), PublicKey: base64.StdEncoding.EncodeToString(sum[:]), MTU: 1420, Wants: wants,
		Endpoint: netip.AddrPortFrom(netip.AddrFrom4([4]byte{192, 168, byte(n >> 8), byte(n)}), 5054),
	}
}

func want(g lease.Group, addresses int) lease.Want { return lease.Want{Group: g, Addresses: addresses} }

// put writes an agent's request. It also records that the agent has tasks of the principals shop and billing.
func (m *masters) put(agent string, r lease.Request) {
	m.Put(key(lease.LaunchedName(agent)), []byte(`{"containers":["billing","shop"]}`))
	data, _ := json.Marshal(r)
	m.Put(key(document.AgentEntry(agent)), data)
}

func (m *masters) ask(agent string, r lease.Request) lease.Lease {
	m.put(agent, r)
	m.settle()
	return m.lease(agent)
}

func (m *masters) lease(agent string) (l lease.Lease) {
	json.Unmarshal(m.Get(key(lease.Name(agent))).Data, &l)
	return l
}

// expect checks an agent's blocks, which are written as PRINCIPAL=PREFIX.
func (m *masters) expect(agent string, blocks ...string) {
	m.t.Helper()
	var got []string
	for _, b := range m.lease(agent).Blocks {
		got = append(got, fmt.Sprint(b.Principal, "=", b.Prefix))
	}
	if !reflect.DeepEqual(got, blocks) {
		m.t.Errorf("agent %s has %q, want %q", agent, got, blocks)
	}
}

func (m *masters) expectIn(name, text string) {
	m.t.Helper()
	if data := string(m.Get(key(name)).Data); !strings.Contains(data, text) {
		m.t.Errorf("document %s is %s, want %q in it", name, data, text)
	}
}

func TestBlocksStayUntilTheEntryIsDeleted(t *testing.T) {
	withMasters(t, config("10.64.0.0/24"), func(t *testing.T, m *masters) {
		m.expectIn(lease.NetworkName, "10.64.0.0/24")
		m.ask("a", request(1, want(shop, 65), want(billing, 1)))
		held := []string{"shop=10.64.0.0/26", "shop=10.64.0.64/26", "billing=10.64.0.128/26"}
		m.expect("a", held...)

		moved := request(7)
		if l := m.ask("a", moved); l.PublicKey != moved.PublicKey || l.Endpoint != moved.Endpoint {
			t.Errorf("the lease doesn't have the new key and address: %+v", l)
		}
		m.Put(key(document.AgentEntry("a")), []byte("{"))
		m.elect(config("10.64.0.0/24"))
		m.expect("a", held...)
		m.expectIn(clusternet.ReportName, "on a: the agent's request is invalid")

		m.Delete(key(document.AgentEntry("a")))
		m.ask("b", request(2, want(shop, 65)))
		if d := m.Get(key(lease.Name("a"))); d.Version != 0 {
			t.Errorf("the lease outlives its entry: %s", d.Data)
		}
		m.expect("b", "shop=10.64.0.192/26", "shop=10.64.0.0/26") // the block that was never used is given out first
	})
}

func TestRangeUsedUp(t *testing.T) {
	withMasters(t, config("10.64.0.0/25"), func(t *testing.T, m *masters) {
		m.ask("a", request(1, want(shop, 128)))
		if l := m.ask("b", request(2, want(shop, 1))); len(l.Blocks) > 0 || !reflect.DeepEqual(l.Refused, []lease.Group{shop}) {
			t.Errorf("got %+v, want a refusal", l)
		}
		m.expectIn(clusternet.ReportName, "on m2: the range 10.64.0.0/25 is used up")

		larger := config("10.64.0.0/22")
		larger.BlockSize = 256
		m.elect(larger)
		m.expect("b", "shop=10.64.1.0/24")
		m.expectIn(clusternet.ReportName, "{}")
	})
}

func TestRangeThatWouldStrandBlocks(t *testing.T) {
	withMasters(t, config("10.64.0.0/24"), func(_ *testing.T, m *masters) {
		m.ask("a", request(1, want(shop, 1)))
		m.elect(config("10.80.0.0/24"))
		m.ask("b", request(2, want(shop, 1)))
		m.expectIn(lease.NetworkName, "10.64.0.0/24")
		m.expectIn(clusternet.ReportName, "the range stays 10.64.0.0/24, because agents such as m1 have blocks outside")
		m.expect("b", "shop=10.64.0.64/26")

		m.Delete(key(document.AgentEntry("a")))
		m.Delete(key(document.AgentEntry("b")))
		m.ask("c", request(3, want(shop, 1)))
		m.expect("c", "shop=10.80.0.0/26")
	})
}

// A leader that has missed a write doesn't give the same block to another agent.
func TestStaleLeader(t *testing.T) {
	withMasters(t, config("10.64.0.0/24"), func(_ *testing.T, m *masters) {
		m.ask("b", request(2))
		stale := document.Set{}
		for k, d := range m.seen {
			stale[k] = d
		}
		m.ask("a", request(1, want(shop, 1)))
		m.leader.UpdateRights(document.Rights{})
		m.put("b", request(2, want(billing, 1)))
		stale[key("agents/b")] = m.Get(key("agents/b"))
		m.leader = m.start(config("10.64.0.0/24"), stale)
		time.Sleep(time.Minute)
		m.expect("b")

		m.elect(config("10.64.0.0/24"))
		m.expect("b", "billing=10.64.0.64/26")
	})
}

func TestBadAgent(t *testing.T) {
	withMasters(t, config("10.64.0.0/12"), func(t *testing.T, m *masters) {
		victim, thief := request(1, want(shop, 1)), request(2, want(shop, 1))
		thief.PublicKey = victim.PublicKey
		m.put("victim", victim)
		for _, spelling := range []string{victim.PublicKey, victim.PublicKey + "\n"} {
			thief.PublicKey = spelling
			if l := m.ask("thief", thief); l.PublicKey != "" || len(l.Blocks) > 0 || l.Refusal == "" {
				t.Errorf("with the key %q of another agent: %+v", spelling, l)
			}
		}
		m.expect("victim", "shop=10.64.0.0/26")

		greedy := request(3, want(shop, 1<<40))
		greedy.Problems = []string{"a\x1b[2Jb"}
		if l := m.ask("greedy", greedy); len(l.Blocks) != 8 || !strings.Contains(l.Refusal, "max_blocks_per_agent") {
			t.Errorf("got %+v, want the limit", l)
		}
		m.expectIn(clusternet.ReportName, "on m3: a [2Jb")
	})
}

func TestFirstBlockNeedsATask(t *testing.T) {
	withMasters(t, config("10.64.0.0/12"), func(t *testing.T, m *masters) {
		bank, door := lease.Group{Principal: "bank"}, lease.Group{Principal: "shop", Kind: lease.FrontDoor}
		l := m.ask("a", request(1, want(bank, 1), want(door, 1), want(shop, 1)))
		if !reflect.DeepEqual(l.Unproven, []lease.Group{bank, door}) {
			t.Errorf("got %+v, want two groups without proof", l)
		}
		m.expect("a", "shop=10.64.0.0/26")

		m.Put(key(lease.LaunchedName("a")), []byte(`{"front_doors":["shop"]}`))
		m.elect(config("10.64.0.0/12"))
		m.expect("a", "shop=10.64.0.0/26", "shop=10.64.0.64/26")

		m.Delete(key(document.AgentEntry("a")))
		m.settle()
		if d := m.Get(key(lease.LaunchedName("a"))); d.Version != 0 {
			t.Errorf("the launches outlive the entry: %s", d.Data)
		}
	})
}

func TestReportComparesAgents(t *testing.T) {
	withMasters(t, config("10.64.0.0/12"), func(_ *testing.T, m *masters) {
		small, twin := request(2), request(3)
		small.MTU, twin.Endpoint = 1320, request(1).Endpoint
		m.put("a", request(1))
		m.put("b", small)
		m.ask("c", twin)
		m.expectIn(clusternet.ReportName, "on m2: containers have an MTU of 1320, and up to 1420")
		m.expectIn(clusternet.ReportName, "on m1, m3: different machines have the address 192.168.0.1")
	})
}

func TestManyRequestsShareAWrite(t *testing.T) {
	withMasters(t, config("10.64.0.0/12"), func(t *testing.T, m *masters) {
		before := m.writes
		for n := 1; n <= 1000; n++ {
			m.put(fmt.Sprint(n), request(n, want(shop, 1), want(billing, 1)))
		}
		m.settle()
		blocks := map[netip.Prefix]bool{}
		for n := 1; n <= 1000; n++ {
			for _, b := range m.lease(fmt.Sprint(n)).Blocks {
				blocks[b.Prefix] = true
			}
		}
		if len(blocks) != 2000 || m.writes-before != 1 {
			t.Errorf("got %d different blocks in %d writes, want 2000 in 1", len(blocks), m.writes-before)
		}
	})
}

func TestInvalidConfig(t *testing.T) {
	t.Parallel()
	for message, c := range map[string]Config{
		"isn't a range of IPv4":  config("fd00::/64"),
		"write 10.64.0.0/12":     config("10.65.0.0/12"),
		"smaller than one block": config("10.64.0.0/28"),
		"overlaps 169.254":       config("169.254.0.0/16"),
		"block_size":             {Range: "10.64.0.0/12", BlockSize: 100, MaxBlocksPerAgent: 1},
		"max_blocks_per_agent":   {Range: "10.64.0.0/12", BlockSize: 64},
	} {
		if _, err := New(t.Context(), sdk.Host{}, c); err == nil || !strings.Contains(err.Error(), message) {
			t.Errorf("%+v: got %v, want %q", c, err, message)
		}
	}
}

func TestBlocksFollowTheTasks(t *testing.T) {
	withMasters(t, config("10.64.0.0/24"), func(t *testing.T, m *masters) {
		vouch := func(launched string) lease.Lease {
			m.Put(key(lease.LaunchedName("a")), []byte(launched))
			m.settle()
			return m.lease("a")
		}
		m.ask("a", request(1, want(shop, 1), want(billing, 1)))
		both := []string{"shop=10.64.0.0/26", "billing=10.64.0.64/26"}
		vouch(`{"containers":["shop"]}`) // billing isn't listed but keeps its block, because older masters don't keep this list up to date
		m.expect("a", both...)
		if l := vouch(`{"misses":{"/shop":1,"/billing":2}}`); !reflect.DeepEqual(l.Closing, []lease.Group{billing}) {
			t.Errorf("got %+v, want billing to be closing", l)
		}
		m.expect("a", both...)

		vouch(`{"misses":{"/shop":0,"front_door/billing":0}}`)
		m.expect("a", both[0])
		vouch(`{"containers":["shop"]}`)
		m.expect("a", both[0])
		m.ask("b", request(2, want(shop, 256)))
		m.expect("b", "shop=10.64.0.128/26", "shop=10.64.0.192/26")

		m.Put(key(document.AgentEntry("a")), []byte("{"))
		vouch(`{"misses":{}}`)
		m.expect("a")
		vouch(`{"containers":["billing"],"misses":{"/billing":0}}`)
		m.expect("a", both[1])
	})
}

func preview(principal string, n int) lease.Group {
	private := clusternet.Private{Networks: []clusternet.PrivateNetwork{{Name: fmt.Sprint("pr-", n), Internal: true}}, Sealed: true}
	return lease.GroupOf(principal, netlabel.Labels{Private: private})
}

// launch asks for a block for each group, and records that they all have the given number of misses on the agent "a".
func (m *masters) launch(misses int, groups ...lease.Group) lease.Lease {
	r, launched := request(1), lease.Launched{Containers: []string{"shop"}, Misses: map[string]int{}}
	for _, g := range groups {
		r.Wants = append(r.Wants, want(g, 1))
		launched.Misses[clusternet.ZoneKey(g.Zone)+"/"+g.Principal] = misses
	}
	m.put("a", r)
	data, _ := json.Marshal(launched)
	m.Put(key(lease.LaunchedName("a")), data)
	m.settle()
	return m.lease("a")
}

func TestZonesGiveTheirBlocksBack(t *testing.T) {
	withMasters(t, config("10.64.0.0/24"), func(t *testing.T, m *masters) {
		if l := m.ask("a", request(1, want(preview("shop", 0), 1))); len(l.Blocks) > 0 || len(l.Unproven) != 1 {
			t.Errorf("a task of the team has proved one of its zones: %+v", l)
		}
		for n := range 50 {
			g := preview("shop", n)
			if l := m.launch(0, g); len(l.Blocks) != 1 || l.Blocks[0].Group != g || len(l.Withdrawn) > 0 {
				t.Fatalf("preview %d: got %+v, want only its block", n, l)
			}
			if l := m.launch(2, g); len(l.Blocks) != 1 || !reflect.DeepEqual(l.Closing, []lease.Group{g}) {
				t.Fatalf("preview %d: got %+v, want its block to be closing", n, l)
			}
		}
	})
}

func TestZonesOfOneTeamLeaveBlocksToOthers(t *testing.T) {
	withMasters(t, config("10.64.0.0/16"), func(t *testing.T, m *masters) {
		var groups []lease.Group
		for n := range 7 {
			groups = append(groups, preview("shop", n))
		}
		l := m.launch(0, append(groups, preview("billing", 0), preview("billing", 1), preview("billing", 2), shop)...)
		if want := []lease.Group{preview("shop", 6), preview("billing", 2)}; !reflect.DeepEqual(l.Refused, want) || len(l.Blocks) != 9 {
			t.Errorf("got %+v, want only %v to be refused", l, want)
		}
	})
}

func TestZoneMustMatchItsKind(t *testing.T) {
	withMasters(t, config("10.64.0.0/16"), func(t *testing.T, m *masters) {
		for _, kind := range []lease.Kind{"", lease.FrontDoor} {
			g := preview("shop", 1)
			g.Kind = kind
			if l := m.launch(0, g); len(l.Blocks) > 0 || !strings.Contains(l.Refusal, "invalid") {
				t.Errorf("kind %q: got %+v", kind, l)
			}
		}
	})
}

// A zone whose name looks like a kind would be connected to all of the team's ordinary containers.
func TestFrontDoorProvesNoZone(t *testing.T) {
	withMasters(t, config("10.64.0.0/16"), func(t *testing.T, m *masters) {
		m.put("a", request(1, want(lease.Group{Principal: "shop", Zone: string(lease.FrontDoor)}, 1)))
		m.Put(key(lease.LaunchedName("a")), []byte(`{"front_doors":["shop"],"misses":{"front_door/shop":0}}`))
		m.settle()
		m.expect("a")
	})
}

func TestZonesOfOneTeamLeaveTheRangeToOthers(t *testing.T) {
	withMasters(t, config("10.64.0.0/24"), func(t *testing.T, m *masters) {
		m.launch(0, preview("shop", 0), preview("shop", 1))
		l := m.launch(0, preview("shop", 0), preview("shop", 1), preview("shop", 2), preview("shop", 3), preview("billing", 0))
		if want := []lease.Group{preview("shop", 3)}; !reflect.DeepEqual(l.Refused, want) {
			t.Errorf("got %+v, want only %v to be refused", l, want)
		}
	})
}

func TestZonesOfOneTeamLeaveDocumentsToOthers(t *testing.T) {
	withMasters(t, Config{Range: "10.64.0.0/12", BlockSize: 64, MaxBlocksPerAgent: 2048}, func(t *testing.T, m *masters) {
		var private clusternet.Private
		for n := range clusternet.MaxPrivateNetworks {
			private.Networks = append(private.Networks, clusternet.PrivateNetwork{Name: fmt.Sprint(n), Internal: true})
		}
		large := lease.GroupOf("shop", netlabel.Labels{Private: private})
		m.launch(0, large, preview("billing", 0))
		data, _ := json.Marshal(request(1, want(large, 1500*64), want(preview("billing", 0), 2*64)))
		m.Put(key(document.AgentEntry("a")), data)
		m.settle()
		if refused := m.lease("a").Refused; !reflect.DeepEqual(refused, []lease.Group{large}) {
			t.Errorf("got %v refused, want only the large zone", refused)
		}
	})
}
