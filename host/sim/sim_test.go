package sim_test

import (
	"bytes"
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/sim"
)

// once runs each seed once. It is for builds with a planted bug, which need no second run.
var once = flag.Bool("once", false, "run each seed once")

var firstSeeds = flag.Uint64("seeds", seeds, "how many seeds TestSeeds runs; fewer than usual needn't cover everything")

var (
	replaySeed  = flag.Uint64("seed", 1, "the seed that TestReplay runs")
	replaySteps = flag.Int("steps", steps, "how many steps TestReplay runs before the faults stop")
)

const (
	// steps is how many steps each seed runs before its faults stop.
	steps = 800
	// workers is how many seeds run in parallel.
	workers = 2
	// replayHint is printed only when a seed breaks a rule, so TestPlantedBugs looks for it.
	replayHint = "replay it with: go test ./host/sim -run TestReplay -v -seed"
)

// eachSeed runs the fixed seeds, several in parallel, until do returns false.
func eachSeed(seeds uint64, do func(sim.Result) bool) {
	var next atomic.Uint64
	var stop atomic.Bool
	var all sync.WaitGroup
	for range min(workers, runtime.GOMAXPROCS(0)) {
		all.Go(func() {
			for seed := next.Add(1); seed <= seeds && !stop.Load(); seed = next.Add(1) {
				if !do(sim.Run(sim.Options{Seed: seed, Steps: steps})) {
					stop.Store(true)
				}
			}
		})
	}
	all.Wait()
}

// TestSeeds checks that no seed violates a rule, that each seed always makes the same run, and that everything
// that can happen does happen in at least one run.
func TestSeeds(t *testing.T) {
	var mu sync.Mutex
	covered, hashes, ran := sim.Coverage{}, map[string]uint64{}, 0
	eachSeed(*firstSeeds, func(r sim.Result) bool {
		again := r
		if !*once {
			again = sim.Run(sim.Options{Seed: r.Seed, Steps: steps})
		}
		mu.Lock()
		defer mu.Unlock()
		ran += r.Steps
		covered.Add(r.Coverage)
		switch {
		case r.Err != nil:
			t.Errorf("seed %d: %v\n%s %d", r.Seed, r.Err, replayHint, r.Seed)
		case r.Hash != again.Hash:
			t.Errorf("seed %d: two runs differ", r.Seed)
		case hashes[r.Hash] != 0:
			t.Errorf("seeds %d and %d have the same hash", r.Seed, hashes[r.Hash])
		case r.Steps < steps:
			t.Errorf("seed %d: only %d steps", r.Seed, r.Steps)
		}
		hashes[r.Hash] = r.Seed
		return !t.Failed()
	})
	t.Logf("ran %d seeds twice, with %d steps", len(hashes), ran)
	if t.Failed() || !complete || *firstSeeds < seeds {
		return
	}
	for _, want := range expected(t) {
		if covered[want] == 0 {
			t.Errorf("%q never happened", want)
		}
	}
}

// TestReplay runs one seed, and checks that tracing doesn't change the run. If -seed is given, it prints every event and effect.
func TestReplay(t *testing.T) {
	options := sim.Options{Seed: *replaySeed, Steps: *replaySteps}
	plain := sim.Run(options)
	var trace bytes.Buffer
	options.Trace = &trace
	traced := sim.Run(options)
	flag.Visit(func(f *flag.Flag) {
		if f.Name == "seed" {
			t.Logf("trace:\n%s", &trace)
		}
	})
	if traced.Err != nil {
		t.Errorf("seed %d: %v", traced.Seed, traced.Err)
	}
	if traced.Hash != plain.Hash {
		t.Error("tracing changes the run")
	}
	if lines := strings.Count(trace.String(), "\n"); lines < traced.Steps {
		t.Errorf("the trace has %d lines for %d steps", lines, traced.Steps)
	}
}

// expected returns the coverage keys of everything that can happen.
func expected(t *testing.T) []string {
	t.Helper()
	var out []string
	for _, machine := range []string{"master", "agent"} {
		for _, kind := range []string{"event", "effect"} {
			method := kind
			if machine == "master" && kind == "event" {
				method = "handle"
			}
			types := sealed(t, filepath.Join("..", "internal", machine), method)
			if len(types) < 10 {
				t.Errorf("found only %d types of %s in package %s; did they move?", len(types), kind, machine)
			}
			for _, name := range types {
				out = append(out, kind+" "+machine+" "+name)
			}
		}
	}
	out = append(out, "outcome agent drained", "outcome machine taken down", "outcome inverse offer answered")
	out = append(out, "check quotas", "check fairness", "outcome offers in the way of a quota")
	out = append(out, "outcome operations not saved", "outcome resize hurried")
	out = append(out,
		"check loans", "check owner has its guarantee back", "outcome task borrows", "outcome task taken back",
		"outcome notice obeyed", "outcome notice missed", "outcome notice withdrawn", "outcome taking back interrupted",
		"outcome framework told of taking back", "outcome request interrupted", "outcome room kept in vain",
		"check request doesn't starve", "check request gives up its room",
	)
	for _, f := range sim.Faults() {
		out = append(out, "fault "+f)
	}
	for _, s := range []string{
		"STAGING", "STARTING", "RUNNING", "KILLING", "FINISHED", "FAILED", "KILLED", "ERROR", "LOST", "DROPPED",
		"UNREACHABLE", "GONE", "GONE_BY_OPERATOR", "UNKNOWN",
	} {
		out = append(out, "state TASK_"+s)
	}
	for _, s := range []string{"FINISHED", "ERROR", "DROPPED", "UNREACHABLE", "GONE_BY_OPERATOR", "RECOVERING", "UNKNOWN"} {
		out = append(out, "state OPERATION_"+s)
	}
	for _, kind := range []string{"RESERVE", "UNRESERVE", "CREATE", "DESTROY", "GROW_VOLUME", "SHRINK_VOLUME", "CREATE_DISK", "DESTROY_DISK"} {
		out = append(out, "operation "+kind)
	}
	for _, timer := range []string{
		"master heartbeat", "master failover", "master ping", "master reregister", "master offer", "master recovery",
		"master registry", "master work", "agent ping", "agent register", "agent update", "agent kill", "agent completion",
		"agent cleanup", "agent sandbox", "agent exit", "agent work", "agent operation", "agent check", "agent health",
		"agent executor", "agent resize",
	} {
		out = append(out, "timer "+timer)
	}
	return out
}

// sealed returns the exported types in a package that have the given method, which seals an interface.
func sealed(t *testing.T, dir, method string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, path := range files {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range file.Decls {
			f, ok := d.(*ast.FuncDecl)
			if !ok || f.Recv == nil || f.Name.Name != method {
				continue
			}
			if receiver, ok := f.Recv.List[0].Type.(*ast.Ident); ok && receiver.IsExported() {
				out = append(out, receiver.Name)
			}
		}
	}
	return out
}
