//go:build unix

package allocator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/internal/testbinary"
	"github.com/mezzo-cluster/mezzo/sdk"
	contract "github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

var testPlugin string

func TestMain(m *testing.M) { testbinary.Main(m, &testPlugin) }

type config string

func (c config) JSON(*pluginv1.Block) ([]byte, error) { return []byte(c), nil }
func (c config) Explain(_ *pluginv1.Block, d []*pluginv1.Diagnostic) ([]string, error) {
	return nil, errors.New(d[0].GetSummary())
}
func (c config) At(_ string, err error) error { return err }

// fakeMaster offers whole agents and counts what happens to them.
type fakeMaster struct {
	mu         sync.Mutex
	driver     *Driver
	seq        uint64
	generation uint64
	ready      bool
	agents     map[string]contract.Agent
	used       map[string]bool
	offers     int
	doubles    int // proposals of agents in use
	unknown    int // proposals of resources that don't exist
	void       int // proposals of earlier generations
	pauses     int
	early      int // snapshots taken while proposals could still be accepted
}

func newFakeMaster(agents int) *fakeMaster {
	b := &fakeMaster{agents: map[string]contract.Agent{}, used: map[string]bool{}}
	for i := range agents {
		b.addLocked(i)
	}
	return b
}

func cpus(n int) resource.Resources {
	r, err := resource.Parse(fmt.Sprintf("cpus:%d", n), "*")
	if err != nil {
		panic(err)
	}
	return r
}

func (b *fakeMaster) addLocked(i int) contract.Agent {
	a := contract.Agent{ID: fmt.Sprintf("agent-%05d", i), Hostname: "h", Active: true, Total: cpus(4)}
	b.agents[a.ID] = a
	b.seq++
	return a
}

func framework() contract.Framework {
	return contract.Framework{ID: "f1", Name: "f", Roles: []string{"dev"}, Active: true}
}

func (b *fakeMaster) Pause(context.Context) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.ready = false
	b.pauses++
	return nil
}

func (b *fakeMaster) Ready(_ context.Context, generation uint64) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.ready, b.generation = true, generation
	return nil
}

func (b *fakeMaster) Snapshot() contract.Snapshot {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ready {
		b.early++
	}
	s := contract.Snapshot{Sequence: b.seq, Updates: []contract.Update{contract.FrameworkAdded{Framework: framework()}}}
	for _, id := range slices.Sorted(maps.Keys(b.agents)) {
		added := contract.AgentAdded{Agent: b.agents[id]}
		if b.used[id] {
			added.Uses = []contract.Use{{Framework: "f1", Resources: b.agents[id].Total.Allocate("dev")}}
		}
		s.Updates = append(s.Updates, added)
	}
	return s
}

func (b *fakeMaster) Propose(_ context.Context, generation uint64, batch []contract.Allocation) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.ready || generation != b.generation {
		b.void += len(batch)
		return nil
	}
	answers := make([]contract.Answer, len(batch))
	for i, a := range batch {
		answers[i].ID = a.ID
		switch agent, ok := b.agents[a.Agent]; {
		case !ok || !agent.Total.Contains(a.Resources):
			b.unknown++
			answers[i].Refused = "no such agent"
		case b.used[a.Agent]:
			b.doubles++
			answers[i].Refused = "the agent is in use"
		default:
			b.used[a.Agent] = true
			b.offers++
			answers[i].OfferID = fmt.Sprintf("offer-%d", b.offers)
		}
	}
	b.driver.Answer(generation, answers)
	return nil
}

func (*fakeMaster) Rescind(context.Context, uint64, []contract.Rescission) error { return nil }

func (*fakeMaster) TakeBack(context.Context, uint64, []contract.Notice) error { return nil }

// recover returns an agent's resources.
func (b *fakeMaster) recover(i int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.recoverLocked(i)
}

func (b *fakeMaster) recoverLocked(i int) {
	id := fmt.Sprintf("agent-%05d", i)
	b.used[id] = false
	b.seq++
	b.driver.Update(b.seq, contract.Recovered{Framework: "f1", Agent: id, Resources: b.agents[id].Total.Allocate("dev")})
}

func (b *fakeMaster) count(f func(*fakeMaster) int) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return f(b)
}

func offers(b *fakeMaster) int  { return b.offers }
func doubles(b *fakeMaster) int { return b.doubles }

type fixture struct {
	*Driver
	t      *testing.T
	fake   *fakeMaster
	plugin *plugin.Plugin
	done   chan error
}

func start(t *testing.T, mode string, agents int, set ...func(*Driver)) *fixture {
	t.Helper()
	h := plugin.New(plugin.Options{
		RuntimeDir: filepath.Join(testbinary.ShortDir(t), "run"), Logger: slog.New(slog.DiscardHandler), StopTimeout: time.Second,
		HealthInterval: time.Hour,
	})
	s := plugin.Spec{Kind: "allocator", Name: "test", Binary: testbinary.As(t, testPlugin, "allocator", mode), Config: config("{}")}
	if err := h.Start(t.Context(), []plugin.Spec{s}, plugin.Strict); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(h.Stop)
	f := &fixture{t: t, plugin: h.Of("allocator")[0], fake: newFakeMaster(agents), done: make(chan error, 1)}
	f.Driver = New(f.plugin, f.fake, slog.New(slog.DiscardHandler))
	f.fake.driver = f.Driver
	for _, s := range set {
		s(f.Driver)
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() { f.done <- f.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-f.done; !errors.Is(err, context.Canceled) {
			t.Errorf("Run: got error %v, want context.Canceled", err)
		}
	})
	return f
}

func (f *fixture) eventually(what string, condition func() bool) {
	f.t.Helper()
	for deadline := time.Now().Add(30 * time.Second); !condition(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			f.t.Fatalf("timed out waiting until %s; stats: %+v", what, f.Stats())
		}
	}
}

func TestOffers(t *testing.T) {
	t.Parallel()
	f := start(t, "good", 3)
	f.eventually("every agent is offered", func() bool { return f.fake.count(offers) == 3 })
	f.fake.recover(1)
	f.eventually("the agent is offered again", func() bool { return f.fake.count(offers) == 4 })
	f.eventually("the plugin is up to date", func() bool { s := f.Stats(); return s.Considered == s.Sent && s.Sent == 4 })
	if s := f.Stats(); s.Generation != 1 || s.Snapshots != 1 || s.Unanswered != 0 {
		t.Errorf("stats: got %+v, want generation 1, 1 snapshot, 0 unanswered", s)
	}
	if n := f.fake.count(doubles); n != 0 {
		t.Errorf("got %d proposals of agents in use, want 0", n)
	}
	e, err := f.Explain(t.Context(), "other")
	if err != nil || len(e.Reasons) != 1 || e.Reasons[0].Code != contract.ReasonUnknownFramework {
		t.Errorf("Explain of an unknown framework: got %+v, %v", e, err)
	}
}

// A restarted plugin gets a new snapshot and offers nothing twice.
func TestKilled(t *testing.T) {
	t.Parallel()
	f := start(t, "good", 100)
	f.eventually("every agent is offered", func() bool { return f.fake.count(offers) == 100 })
	for round := range 3 {
		if err := syscall.Kill(f.plugin.Status().PID, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		f.eventually("the generation ends", func() bool { return f.Stats().Generation == 0 })
		f.fake.recover(round)
		f.eventually("the free agent is offered", func() bool { return f.fake.count(offers) == 101+round })
	}
	if n := f.fake.count(doubles); n != 0 {
		t.Errorf("got %d proposals of agents in use, want 0", n)
	}
	if s := f.Stats(); s.Generation < 4 {
		t.Errorf("stats: got %+v, want generation 4 or later", s)
	}
}

// If the queue overflows, the plugin gets a snapshot instead. The master never waits for it.
func TestSlow(t *testing.T) {
	t.Parallel()
	f := start(t, "good", 2000)
	f.eventually("every agent is offered", func() bool { return f.fake.count(offers) == 2000 })
	limit := func(n int) {
		f.queue.mu.Lock()
		defer f.queue.mu.Unlock()
		f.queue.limit = n
	}
	pid := f.plugin.Status().PID
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	// The queue overflows before any update is sent. Otherwise, a proposal could cross the snapshot and be repeated.
	f.fake.mu.Lock()
	limit(0)
	for i := range 2000 {
		f.fake.recoverLocked(i)
	}
	limit(maxQueued)
	f.fake.mu.Unlock()
	if err := syscall.Kill(pid, syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	f.eventually("every agent is offered again", func() bool { return f.fake.count(offers) == 4000 })
	if n := f.fake.count(doubles); n != 0 {
		t.Errorf("got %d proposals of agents in use, want 0", n)
	}
	if n := f.fake.count(func(b *fakeMaster) int { return b.early }); n != 0 {
		t.Errorf("%d snapshots were taken while the master still accepted proposals", n)
	}
	if s := f.Stats(); s.Snapshots < 2 || s.Generation != s.Snapshots {
		t.Errorf("stats: got %+v, want at least 2 snapshots, each with its own generation", s)
	}
}

// Updates that are too long for one message are sent in several, and the stream stays open.
func TestLongUpdates(t *testing.T) {
	t.Parallel()
	f := start(t, "good", 1)
	f.eventually("the agent is offered", func() bool { return f.fake.count(offers) == 1 })
	pid := f.plugin.Status().PID
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	long := strings.Repeat("a", 1<<20)
	for range 2 * handshake.MaxMessage / len(long) {
		f.fake.mu.Lock()
		f.fake.seq++
		f.Update(f.fake.seq, contract.Requested{Framework: "f1", Agent: long})
		f.fake.mu.Unlock()
	}
	if err := syscall.Kill(pid, syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	f.fake.recover(0)
	f.eventually("the agent is offered again", func() bool { return f.fake.count(offers) == 2 })
	if s := f.Stats(); s.Snapshots != 1 {
		t.Errorf("the stream was reopened: %+v", s)
	}
}

// Invalid proposals are refused. A plugin whose proposal IDs don't grow is disconnected and connected again.
func TestBrokenContract(t *testing.T) {
	t.Parallel()
	f := start(t, "lies", 3)
	f.eventually("the plugin is connected again", func() bool { return f.Stats().Snapshots >= 2 })
	if f.plugin.Status().Bugs == 0 || f.fake.count(offers) != 0 {
		t.Errorf("got %d bugs and %d offers, want some bugs and no offers", f.plugin.Status().Bugs, f.fake.count(offers))
	}
	if _, err := f.Explain(t.Context(), "f"); sdk.CodeOf(err) != sdk.Unimplemented || !strings.HasPrefix(err.Error(), `allocator "test": `) {
		t.Errorf("Explain: got error %v, want Unimplemented", err)
	}
}

// Run ends when the master fails.
func TestMasterFails(t *testing.T) {
	t.Parallel()
	f := start(t, "good", 1)
	f.eventually("the agent is offered", func() bool { return f.fake.count(offers) == 1 })
	broken := New(f.plugin, brokenMaster{newFakeMaster(0)}, slog.New(slog.DiscardHandler))
	if err := broken.Run(t.Context()); !errors.Is(err, errBroken) {
		t.Errorf("Run: got error %v, want %v", err, errBroken)
	}
}

var errBroken = errors.New("broken")

type brokenMaster struct{ *fakeMaster }

func (brokenMaster) Pause(context.Context) error { return errBroken }
