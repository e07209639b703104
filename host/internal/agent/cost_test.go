package agent

import (
	goflag "flag"
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/metrics"
	"testing"
	"time"
)

var costSeeds = goflag.Uint64("cost-seeds", 1, "how many random tenants TestStepCost runs")

// The budget of a step counts objects, but a tenant can make one object expensive. So these tests also limit the bytes that the agent allocates.
// Unlike time, that doesn't depend on the machine. It misses work that only searches and compares, so -v prints the CPU time, too.
const (
	// maxStepCost usually takes 20 to 60 ms.
	maxStepCost = 12 << 20
	// maxEventCost is for all steps of an event, because other events wait for them. It allows about 12 KiB for each of 10,000 tasks.
	maxEventCost    = 128 << 20
	maxRecoveryCost = 256 << 20
)

// The runtime counts the allocations of all goroutines, so these tests can't be parallel.
func TestCostOfKnownTenants(t *testing.T) { //nolint:paralleltest // it counts allocations
	for name, c := range map[string]struct {
		shape
		ending string
	}{
		"labels and ports in one executor": {shape{
			kind: customExecutor, tasks: 990, perExecutor: 990, perGroup: 40, reservations: 130, labels: 16, taskReservations: 1, taskPorts: 16,
		}, "containers exit"},
		"reservations in many roles": {shape{
			kind: customExecutor, tasks: 120, roles: 120, reservations: 500, taskReservations: 30, slow: subscriptions,
		}, "teardown"},
		"shared volumes and a mapped port": {shape{
			kind: customExecutor, tasks: 990, perExecutor: 990, perGroup: 40, volumes: 64, taskVolumes: 2, copies: 2, taskPorts: 16, mappedPorts: 1,
		}, "restart, then kill"},
		"long queue": {shape{
			kind: defaultExecutor, tasks: 500, perExecutor: 500, reservations: 500, taskReservations: 4, slow: resizes,
		}, "catch up"},
	} {
		t.Run(name, func(t *testing.T) {
			newTenant(t, c.withDefaults(), rand.New(rand.NewPCG(1, 0))).play(c.ending)
		})
	}
}

func TestStepCost(t *testing.T) { //nolint:paralleltest // it counts allocations
	names := sortedKeys(endings)
	for seed := range *costSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			newTenant(t, randomShape(random), random).play(pick(random, names...), pick(random, names...))
		})
	}
}

// cost is what the agent has used for some work.
type cost struct {
	bytes uint64
	cpu   time.Duration
}

func measure(do func()) cost {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	allocated := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(allocated)
	before := cost{allocated[0].Value.Uint64(), threadTime()}
	do()
	metrics.Read(allocated)
	return cost{allocated[0].Value.Uint64() - before.bytes, threadTime() - before.cpu}
}

func (c cost) String() string {
	return fmt.Sprintf("%.1f MiB, %d ms", float64(c.bytes)/(1<<20), c.cpu.Milliseconds())
}

// worst has the highest costs of each kind of work.
type worst map[string]cost

func (w worst) note(what string, c cost) {
	w[what] = cost{max(w[what].bytes, c.bytes), max(w[what].cpu, c.cpu)}
}

func (w worst) check(t *testing.T, kind string, limit uint64) {
	t.Helper()
	for _, what := range sortedKeys(w) {
		if c := w[what]; c.bytes > limit {
			t.Errorf("%s (%s): %v, want at most %d MiB", kind, what, c, limit>>20)
		} else if c.bytes > limit/2 || c.cpu > 40*time.Millisecond {
			t.Logf("%s (%s): %v", kind, what, c)
		}
	}
}
