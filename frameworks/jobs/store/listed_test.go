package store

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/raftfix"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
)

// listedGroup is a Raft group of schedulers that all take their membership from the same List.
type listedGroup struct {
	ledger

	t       *testing.T
	list    atomic.Pointer[List]
	options []Options
	stores  []*Store
	stops   []func()
}

// newListedGroup configures size schedulers, but starts only the first, which founds the group. Each test needs its own subnet.
func newListedGroup(t *testing.T, subnet, size int) *listedGroup {
	g := &listedGroup{t: t, stores: make([]*Store, size), stops: make([]func(), size)}
	for n := range size {
		free, err := net.Listen("tcp", fmt.Sprintf("127.0.%d.%d:0", subnet, n+1))
		must(t, err)
		address := free.Addr().String()
		free.Close()
		o := Options{Dir: t.TempDir(), API: address, Listen: address, Address: address, Log: slog.New(slog.DiscardHandler)}
		o.List = func() List { return *g.list.Load() }
		o.TLS, _ = listener.SharedKeyTLS("test", "a test", []string{strings.Repeat("k", 32)})
		g.options = append(g.options, o)
	}
	must(t, os.WriteFile(filepath.Join(g.options[0].Dir, team.FounderFile), nil, 0o600))
	g.setList(0)
	g.run(0)
	g.expect(0)
	return g
}

func (g *listedGroup) addresses(schedulers []int) (all []string) {
	for _, n := range schedulers {
		all = append(all, g.options[n].Address)
	}
	return all
}

func (g *listedGroup) setList(schedulers ...int) {
	g.list.Store(&List{Peers: g.addresses(schedulers), Current: true})
}

func (g *listedGroup) run(schedulers ...int) {
	for _, n := range schedulers {
		g.stores[n], g.stops[n] = g.start(g.t, g.options[n])
	}
}

func membersOf(s *Store) (addresses []string) {
	for _, m := range s.servers() {
		addresses = append(addresses, raftfix.HostPort(m.Address))
	}
	return slices.Sorted(slices.Values(addresses))
}

// expect waits until exactly these schedulers are members, and have everything that was ever committed.
func (g *listedGroup) expect(schedulers ...int) {
	g.t.Helper()
	for _, n := range schedulers {
		eventually(g.t, fmt.Sprint("the members are ", schedulers), func() bool { return slices.Equal(membersOf(g.stores[n]), g.addresses(schedulers)) })
		g.check(g.t, g.stores[n])
	}
}

func TestGroupFollowsTheList(t *testing.T) {
	t.Parallel()
	g := newListedGroup(t, 58, 4)
	g.run(1, 2, 3)
	g.setList(0, 1, 2, 3)
	g.expect(0, 1, 2, 3)

	g.stops[3]()
	g.setList(0, 1, 2) // remove a dead scheduler
	g.expect(0, 1, 2)
	g.setList(1, 2) // remove the founder, which is usually still the leader
	g.expect(1, 2)
	follower := 1
	if _, leads := g.stores[1].Leader(); leads {
		follower = 2
	}
	g.setList(follower) // remove the leader of a group of two
	g.expect(follower)
	g.setList(0) // a removed scheduler with old data returns, and takes over
	g.expect(0)
}

func TestOldListRemovesNobody(t *testing.T) {
	t.Parallel()
	g := newListedGroup(t, 59, 2)
	g.run(1)
	g.setList(0, 1)
	g.expect(0, 1)
	for _, list := range []List{{Peers: g.addresses([]int{0})}, {Current: true}, {Peers: []string{"127.0.59.9:1"}, Current: true}} {
		g.list.Store(&list)
		time.Sleep(time.Second) // long enough for followList to check the list several times
		if got := membersOf(g.stores[0]); len(got) != 2 {
			t.Fatalf("with the list %+v, the members are %v", list, got)
		}
	}
}

func TestEmptyDiskFoundsNoGroup(t *testing.T) {
	t.Parallel()
	g := newListedGroup(t, 60, 1)
	eventually(t, "the founder's file is gone", func() bool { return !g.stores[0].isFounder() })
	g.stops[0]()
	g.options[0].Dir = t.TempDir()
	g.run(0)
	time.Sleep(2 * time.Second) // long enough for followList to check the list several times
	if got := membersOf(g.stores[0]); len(got) > 0 {
		t.Errorf("it has founded the group %v", got)
	}
}

func TestLastOfTwoContinuesWithoutTheDeadOne(t *testing.T) {
	t.Parallel()
	g := newListedGroup(t, 61, 2)
	g.run(1)
	g.setList(0, 1)
	g.expect(0, 1)
	g.stops[0]()
	g.stops[1]()
	g.setList(1)
	s, err := Open(g.options[1])
	must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := s.Lead(ctx, func(context.Context, Commit) {}); !errors.Is(err, ErrLastMember) {
		t.Errorf("got %v, want ErrLastMember", err)
	}
	must(t, s.Close())
	must(t, Recover(t.Context(), g.options[1]))
	g.run(1)
	g.expect(1)
}

// A restarted scheduler doesn't apply its log until there is a leader, so a recovery must compare the stored logs.
func TestRecoveryPrefersTheSurvivorWithTheLongerLog(t *testing.T) {
	t.Parallel()
	const ahead, behind = 2, 3
	g := newListedGroup(t, 62, 4)
	g.run(1, ahead, behind)
	g.setList(0, 1, ahead, behind)
	g.expect(0, 1, ahead, behind)
	g.stops[behind]()
	stopped := g.stores[behind].raft.LastIndex()
	eventually(t, "the others go on", func() bool { return g.stores[ahead].raft.LastIndex() > stopped })
	for n := range behind {
		g.stops[n]()
	}
	g.run(ahead)
	refused(t, Recover(t.Context(), g.options[behind]), "has newer data")
	g.stops[ahead]()
	g.run(behind)
	must(t, Recover(t.Context(), g.options[ahead]))
}
