package raftstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/peer"
	"github.com/mezzo-cluster/mezzo/internal/cluster/raftfix"
)

const testKey = "0123456789abcdef0123456789abcdef"

// node is a member that listens on loopback, and can be stopped and started.
type node struct {
	*Store

	t       testing.TB
	options Options
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func says(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %q", err, text)
	}
}

func eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for began := time.Now(); !holds(); time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatal("not within a minute:", what)
		}
	}
}

// newNode prepares a member. It has its own IP address, so nobody takes its port while it is stopped.
func newNode(t testing.TB) *node {
	t.Helper()
	key, err := peer.NewKey(testKey)
	must(t, err)
	host := fmt.Sprintf("127.%d.%d.%d", 1+rand.N(254), rand.N(256), 1+rand.N(254))
	n := &node{t: t, options: Options{
		Dir: t.TempDir(), Address: host + ":15053", Key: key, Member: registry.Member{HTTP: host + ":5050"},
		ElectionTimeout: 200 * time.Millisecond, Log: slog.New(slog.DiscardHandler),
	}}
	t.Cleanup(n.halt)
	return n
}

func (n *node) open() (err error) {
	n.options.Listener, err = net.Listen("tcp", n.options.Address)
	must(n.t, err)
	if n.Store, err = Open(n.options); err == nil {
		go func(epochs <-chan Epoch) {
			for range epochs { //nolint:revive // they must be read
			}
		}(n.Epochs())
	}
	return err
}

func (n *node) run() *node {
	n.t.Helper()
	must(n.t, n.open())
	return n
}

func (n *node) halt() {
	if n.Store != nil {
		must(n.t, n.Close())
		n.Store = nil
	}
}

func (n *node) has(agent string) bool {
	state, err := n.State()
	must(n.t, err)
	_, found := state.Agents[agent]
	return found
}

type nodes []*node

// newNodes creates a cluster without starting it.
func newNodes(t testing.TB, size int) (all nodes) {
	t.Helper()
	var options []Options
	for i := range size {
		all = append(all, newNode(t))
		options = append(options, all[i].options)
	}
	must(t, Create(options...))
	return all
}

func (all nodes) run() nodes {
	for _, n := range all {
		n.run()
	}
	return all
}

func (all nodes) without(n *node) nodes {
	return slices.DeleteFunc(slices.Clone(all), func(other *node) bool { return other == n })
}

// onLeader calls do on the leader, and again if another is elected meanwhile.
func (all nodes) onLeader(do func(*node) error) (leader *node, err error) {
	all[0].t.Helper()
	eventually(all[0].t, "a leader answers", func() bool {
		for _, leader = range all {
			if leader.Store != nil && leader.Leads(leader.raft.CurrentTerm()) {
				err = do(leader)
				return !errors.Is(err, ErrNotLeader)
			}
		}
		return false
	})
	return leader, err
}

// admit commits an agent, and returns the leader.
func (all nodes) admit(agent string) *node {
	all[0].t.Helper()
	leader, err := all.onLeader(func(n *node) error {
		_, err := n.apply(0, registry.AdmitAgent{ID: agent})()
		return err
	})
	must(all[0].t, err)
	return leader
}

func (all nodes) join(other *node) error {
	_, err := all.onLeader(func(n *node) error {
		_, err := n.Join(n.ctx, other.options.Address, false)
		return err
	})
	return err
}

func (all nodes) leave(other *node) error {
	_, err := all.onLeader(func(n *node) error {
		_, err := n.Leave(n.ctx, other.options.Address, false)
		return err
	})
	if errors.Is(err, ErrNoMember) { // it took two attempts
		return nil
	}
	return err
}

func (all nodes) knowEachOther() bool {
	return !slices.ContainsFunc(all, func(n *node) bool { return len(n.Addresses()) != len(all) })
}

func TestGrowAndShrink(t *testing.T) {
	t.Parallel()
	all := newNodes(t, 1).run()
	all.admit("first")
	says(t, all.leave(all[0]), "only master")
	for range 4 {
		n := newNode(t).run()
		all = append(all, n)
		must(t, all.join(n))
		must(t, all.join(n))
		eventually(t, "it has the registry", func() bool { return n.has("first") })
		eventually(t, "all have its address", all.knowEachOther)
	}
	for range 2 {
		leader := all.admit("more")
		must(t, all.leave(leader))
		all = all.without(leader)
		eventually(t, "all have dropped its address", all.knowEachOther)
	}
	all[0].halt()
	says(t, all.leave(all[1]), "the cluster would stop (1 of 2 healthy, 2 needed")
	must(t, os.Remove(filepath.Join(all[0].options.Dir, logName)))
	says(t, all.join(all[0].run()), "has lost its data_dir")
	must(t, all.leave(all[0]))
	must(t, all.join(all[0]))
	if n := len(voters(all.admit("last").servers())); n != 3 {
		t.Errorf("%d voters", n)
	}
}

func TestBadNewcomers(t *testing.T) {
	t.Parallel()
	all := nodes{newNode(t)}
	all[0].options.Dir, _ = used(t)
	copyOf := func(o *Options) { must(t, os.CopyFS(o.Dir, os.DirFS(all[0].options.Dir))) }
	newcomers := map[string]*node{}
	for text, spoil := range map[string]func(*Options){
		"data of another cluster":             func(o *Options) { must(t, Create(*o)) },
		"data_dir is a copy":                  copyOf,
		"different raft_key_file":             func(o *Options) { o.Key, _ = peer.NewKey(testKey + "x") },
		"differs from the leader's by 1h0m0s": func(o *Options) { o.now = func() time.Time { return time.Now().Add(time.Hour) } },
		"upgrade it":                          func(o *Options) { o.format = 1 },
		"its own listen":                      func(o *Options) { o.Member = all[0].options.Member },
	} {
		newcomers[text] = newNode(t)
		spoil(&newcomers[text].options)
	}
	all.run()
	eventually(t, "it has stored its address", func() bool { return raftfix.HostPort(all[0].servers()[0].Address) != "" })
	for text, n := range newcomers {
		says(t, all.join(n.run()), text)
	}
	all[0].halt()
	twin := newNode(t)
	copyOf(&twin.options)
	says(t, twin.open(), "belongs to the master at "+all[0].options.Address)
	all.run()
	l, err := net.Listen("tcp", twin.options.Address)
	must(t, err)
	twin.options.Listener, twin.options.Address = l, all[0].options.Address
	if twin.Store, err = Open(twin.options); err == nil {
		err = <-twin.Failed()
	}
	says(t, err, "another master with the same ID runs")
}

// A master that writes a newer format follows older ones, and leads only once it has a majority.
func TestMajorityOfOldReleases(t *testing.T) {
	t.Parallel()
	all := newNodes(t, 3)
	all[1].options.format, all[2].options.format = 1, 1
	all[0].options.ElectionTimeout = 20 * time.Millisecond // it would win
	if all.run().admit("old") == all[0] {
		t.Fatal("the new release leads")
	}
	eventually(t, "the new release follows", func() bool { return all[0].has("old") })
	for _, n := range all {
		n.halt()
	}
	all[0].options.ElectionTimeout, all[1].options.format = all[1].options.ElectionTimeout, 0
	all[:2].run().admit("new")
	all[2].run()
	eventually(t, "the old release is reported", func() bool {
		return strings.Contains(fmt.Sprint(all.admit("new").Members(t.Context())), "upgrade it")
	})
	if all[2].has("new") {
		t.Error("the old release got what it can't read")
	}
}

func TestMasterThatIsTooOldIsRefused(t *testing.T) {
	t.Parallel()
	const refusal = "runs v0.2.0, which is too old"
	all := newNodes(t, 3)
	old := all[2]
	old.options.Member.Version = "v0.2.0"
	all[:2].run()
	old.run()
	leader := all[:2].admit("new")
	if members := fmt.Sprint(leader.Members(t.Context())); !strings.Contains(members, refusal) || old.has("new") {
		t.Errorf("the members are %s", members)
	}
	_, err := old.opts.Key.Greet(t.Context(), leader.options.Address, peer.Hello{Purpose: peer.Raft, From: old.status(), To: leader.id})
	says(t, err, refusal)

	late := newNode(t)
	late.options.format = 4
	says(t, all[:2].join(late.run()), "upgrade it")
}

func TestLostMajority(t *testing.T) {
	t.Parallel()
	all, yes := newNodes(t, 3), func(string) error { return nil }
	f, err := openFolder(all[0].options.withDefaults())
	must(t, err)
	must(t, errors.Join(f.skipTerms(uint64(time.Now().Add(time.Hour).UnixMilli())), f.db.Close())) // a clock was an hour ahead
	all[:2].run().admit("kept")
	last := all[2].run()
	eventually(t, "it has the registry", func() bool { return last.has("kept") })
	last.halt()
	says(t, recoverAlone(t.Context(), last.options, yes), "majority isn't lost")
	for range 3 { // elections that it misses
		all[0].halt()
		all[1].halt()
		all[:2].run().admit("lost")
	}
	epoch := all[0].raft.CurrentTerm()
	all[0].halt()
	all[1].halt()
	must(t, recoverAlone(t.Context(), last.options, yes))
	all.run()[:2].admit("foreign")
	if all[2:].admit("after"); !last.has("kept") || last.has("foreign") || last.raft.CurrentTerm() <= epoch {
		t.Errorf("wrong registry, or epoch %d after %d", last.raft.CurrentTerm(), epoch)
	}
	says(t, all[2:].join(all[0]), "another cluster")
}

// A restarted master doesn't apply its log until there is a leader, so a recovery must compare the stored logs.
func TestRecoveryPrefersTheSurvivorWithTheLongerLog(t *testing.T) {
	t.Parallel()
	all, yes := newNodes(t, 4).run(), func(string) error { return nil }
	ahead, behind := all[2], all[3]
	all.admit("early")
	eventually(t, "it has the registry", func() bool { return behind.has("early") })
	behind.halt()
	all.admit("late")
	for _, n := range all {
		n.halt()
	}
	ahead.run()
	says(t, recoverAlone(t.Context(), behind.options, yes), "has a newer registry")
	ahead.halt()
	behind.run()
	must(t, recoverAlone(t.Context(), ahead.options, yes))
	if (nodes{ahead}).run().admit("after"); !ahead.has("late") {
		t.Error("the last change is lost")
	}
}

func TestUnfitLeaderHandsOver(t *testing.T) {
	t.Parallel()
	all := newNodes(t, 3)
	var unfit atomic.Pointer[node]
	for _, n := range all {
		n.options.Problems = func() []string { return map[bool][]string{true: {"no allocator"}}[unfit.Load() == n] }
	}
	unfit.Store(all.run().admit("a"))
	all.without(unfit.Load()).admit("b")
}

func TestSnapshotOfNewerRelease(t *testing.T) {
	t.Parallel()
	n := newNodes(t, 1).run().admit("a")
	sink, err := n.snaps.SnapshotStore.Create(1, n.raft.LastIndex(), n.raft.CurrentTerm(), raft.Configuration{Servers: n.servers()}, 1, n.trans)
	must(t, err)
	_, err = io.WriteString(sink, `{"state":{"agents":[]},"v":99,"release":"v9.0.0"}`)
	must(t, errors.Join(err, sink.Close()))
	n.halt()
	says(t, n.open(), "use release v9.0.0 or later")
}

func TestStalledDisk(t *testing.T) {
	t.Parallel()
	d := newDisk(nil, time.Millisecond)
	says(t, d.write(func() error { return <-d.failed }), "registry_store_timeout")
}

func TestCommitOfEarlierEpochIsIgnored(t *testing.T) {
	t.Parallel()
	n := newNodes(t, 1).run().admit("a")
	if _, err := n.apply(n.raft.CurrentTerm()-1, registry.RemoveAgent{ID: "a"})(); !errors.Is(err, ErrNotLeader) || !n.has("a") {
		t.Errorf("it was applied: %v", err)
	}
}

// flood commits agents without waiting in between, and returns how many writes to the leader's disk that took.
func (n *node) flood(agents int) int64 {
	before := n.db.batches.Load()
	var all sync.WaitGroup
	all.Add(agents)
	for i := range agents {
		n.Commit(0, registry.AdmitAgent{ID: fmt.Sprint(i % 20_000), Info: make([]byte, 300)}, func(err error) {
			defer all.Done()
			if err != nil {
				n.t.Error(err)
			}
		})
	}
	all.Wait()
	return n.db.batches.Load() - before
}

func TestWritesAreBatched(t *testing.T) {
	t.Parallel()
	n := newNodes(t, 1).run().admit("a")
	eventually(t, "1,000 commits take few writes", func() bool { return n.flood(1000) < 500 })
}

func BenchmarkThreeMembers(b *testing.B) {
	all := newNodes(b, 3)
	for _, n := range all {
		n.options.ElectionTimeout = 0
	}
	leader := all.run().admit("a")
	b.ResetTimer()
	b.ReportMetric(float64(b.N)/float64(leader.flood(b.N)), "writes/batch")
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "writes/s")
}

func recoverAlone(ctx context.Context, o Options, confirm func(string) error) error {
	_, err := Recover(ctx, o, confirm)
	return err
}
