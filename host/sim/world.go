package sim

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"runtime/debug"
	"strconv"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
)

// Options configure a run.
type Options struct {
	// Seed determines everything that happens.
	Seed uint64
	// Steps is how many events the state machines handle before the faults stop. The cluster then needs a few
	// hundred more to recover.
	Steps int
	// Trace, if not nil, receives a readable line for each event and effect.
	Trace io.Writer
}

// Result is the outcome of a run.
type Result struct {
	Seed uint64
	// Steps is the number of events that masters and agents handled.
	Steps int
	// Hash covers every event and every effect. All runs with the same seed have the same hash.
	Hash     string
	Coverage Coverage
	// Err is the first violated rule, or nil.
	Err error
}

// world is the state of one run.
type world struct {
	opts   Options
	rng    *rand.Rand
	plan   plan
	now    time.Duration
	agenda agenda
	trace  *tracer
	cover  Coverage
	log    *slog.Logger
	steps  int
	broken error
	// calm is set once the faults have stopped.
	calm bool

	registry   *registry.State
	raft       raft
	epoch      uint64
	leader     *leader // the current leader according to Raft; nil between epochs
	deposed    []*leader
	elections  int
	skew       time.Duration // offset of the masters' wall clocks
	machines   []*machine
	schedulers []*client
	ledger     ledger
	lending    *lendingRun // nil unless the run lends
	lastID     int
	// givenUp has a function for each agent that an operator gave up. It reimages the agent's machine, unless that has
	// happened.
	givenUp map[string]func()
}

// epochStart is the wall-clock time at which every run starts.
var epochStart = time.Date(2026, 11, 21, 12, 0, 0, 0, time.UTC)

// Run makes a complete run. It doesn't panic: if a state machine does, Result.Err reports it.
func Run(o Options) Result {
	w := &world{
		opts: o, rng: rand.New(rand.NewPCG(o.Seed, 0x6d657a7a6f)), //nolint:gosec // a simulation, no secret
		cover: Coverage{}, registry: registry.NewState(), log: slog.New(slog.DiscardHandler),
		givenUp: map[string]func(){},
	}
	w.trace = newTracer(w, o.Trace)
	w.ledger = newLedger(w)
	w.guard(func() {
		if w.begin(); w.plan.saturated {
			w.checkFairness()
		}
		for w.broken == nil && w.steps < o.Steps && w.advance() {
		}
		if w.broken == nil {
			w.settle()
		}
		if w.broken == nil && w.lending != nil {
			w.reclaim()
		}
		if w.broken == nil && w.lending != nil {
			w.contest()
		}
	})
	return Result{Seed: o.Seed, Steps: w.steps, Hash: w.trace.hash(), Coverage: w.cover, Err: w.broken}
}

// guard reports a panic as a violated rule.
func (w *world) guard(do func()) {
	defer func() {
		if p := recover(); p != nil {
			w.violate("panic: %v\n%s", p, debug.Stack())
		}
	}()
	do()
}

// begin creates the cluster.
func (w *world) begin() {
	w.plan = newPlan(w.rng)
	if w.opts.Seed%saturateEvery == 0 {
		w.planSaturation()
	}
	if w.opts.Seed%lendEvery == lendOffset {
		w.planLending()
	}
	w.elect(0)
	for i := range w.plan.machines {
		w.machines = append(w.machines, newMachine(w, i))
	}
	for i := range w.plan.schedulers {
		w.schedulers = append(w.schedulers, newClient(w, i))
	}
	for _, m := range w.machines {
		w.after(w.between(0, 200*time.Millisecond), m.start)
	}
	for _, s := range w.schedulers {
		w.after(w.between(0, 500*time.Millisecond), s.start)
	}
	w.scheduleFault()
}

// advance makes the next entry happen. It reports whether there was one.
func (w *world) advance() bool {
	e := w.agenda.next()
	if e == nil {
		w.violate("nothing is left to happen")
		return false
	}
	w.now = e.at
	e.do()
	return true
}

// after schedules do for d from now.
func (w *world) after(d time.Duration, do func()) *entry { return w.agenda.add(w.now+max(d, 0), do) }

// violate records a violated rule. Only the first one counts.
func (w *world) violate(format string, args ...any) {
	if w.broken != nil {
		return
	}
	w.broken = fmt.Errorf("step %d, at %s: %w", w.steps, w.now, fmt.Errorf(format, args...))
	w.trace.begin("world", "BROKEN").str("rule", w.broken.Error()).end()
}

// at returns the time on a machine whose wall clock is off by skew.
func (w *world) at(skew time.Duration) loop.Time {
	return loop.Time{Wall: epochStart.Add(w.now + skew), Mono: w.now}
}

func (w *world) chance(p float64) bool { return w.rng.Float64() < p }

// between returns a random duration.
func (w *world) between(from, to time.Duration) time.Duration {
	if to <= from {
		return from
	}
	return from + time.Duration(w.rng.Int64N(int64(to-from)))
}

// latency returns how long a message takes, which is usually short.
func (w *world) latency() time.Duration {
	if w.chance(w.plan.slowMessages) {
		return w.between(20*time.Millisecond, 600*time.Millisecond)
	}
	return w.between(100*time.Microsecond, 3*time.Millisecond)
}

// id returns a unique name.
func (w *world) id(prefix string) string {
	w.lastID++
	return prefix + strconv.Itoa(w.lastID)
}

// background returns a context for real code that needs one. Nothing blocks in a simulation.
func background() context.Context { return context.Background() }
