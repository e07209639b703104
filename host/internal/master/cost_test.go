package master

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime/metrics"
	"slices"
	"testing"
	"time"
)

var costSeeds = flag.Uint64("cost-seeds", 0, "run TestStepCost with this many seeds instead of the usual ones")

// maxAllocated limits how much one step may allocate. Resources are immutable, so calculating with them allocates in proportion to the work:
// one or two milliseconds for each MiB. The exception is comparing labels, which is slower and allocates nothing.
const maxAllocated = 24 << 20

// A step's budget counts objects, but one object can hide any amount of resource arithmetic. In this test, a tenant grows its state on an agent
// in a random shape, until the master refuses more. Then all kinds of events follow. To repeat one seed and see its costs:
//
//	go test ./host/internal/master -v -run 'TestStepCost/^17$' -cost-seeds 64
func TestStepCost(t *testing.T) { //nolint:paralleltest // it measures the whole process
	seeds := []uint64{6, 10, 46} // many ranges; a bit of everything on an overcommitted agent; shared volumes in many roles
	if *costSeeds > 0 {
		seeds = nil
		for seed := range *costSeeds {
			seeds = append(seeds, seed)
		}
	}
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			g := newGrower(t, random, randomShape(random))
			t.Logf("%+v", g.shape)
			g.grow()
			if g.m.tasks.len() == 0 {
				t.Fatalf("no task was launched: %s", g.refusal)
			}
			t.Logf("%d frameworks, %d tasks, %d offers; the total has %d KiB, used %d KiB, offered %d KiB; last refusal: %.100s", len(g.frameworks),
				g.m.tasks.len(), g.m.offers.len(), g.agent().Total.Size()>>10, g.agent().Used().Size()>>10, g.agent().Offered().Size()>>10, g.refusal)
			g.play(moves)
			g.play(destructiveMoves)
			g.doing = "remove the agent"
			g.markGone(g.agentID, 1)
			g.judge(t)
		})
	}
}

// meter is a rig that measures how many bytes each step allocates.
type meter struct {
	*rig
	// doing is what the test is doing, and most has the most costly step of each such thing.
	doing string
	most  map[string]uint64
	// refusal is why the latest task or operation has failed.
	refusal string
	sample  [1]metrics.Sample
}

func newMeter(t *testing.T) *meter {
	m := &meter{most: map[string]uint64{}, rig: newRig(t, func(c *Config) {
		c.MaxAgentShare, c.OfferTimeout, c.PingInterval, c.HeartbeatInterval = usualCaps, time.Minute, time.Hour, time.Hour
	})}
	m.sample[0].Name, m.measure = "/gc/heap/allocs:bytes", m.measureStep
	return m
}

func (m *meter) allocated() uint64 {
	metrics.Read(m.sample[:])
	return m.sample[0].Value.Uint64()
}

// measureStep takes a step and publishes the state, as the loop does.
func (m *meter) measureStep(ev Event) []Effect {
	m.now = m.now.Add(time.Microsecond) // the rig is slow at ordering timers that are due at the same time
	before := m.allocated()
	effects := m.m.Step(m.now, ev)
	m.m.State()
	m.most[m.doing] = max(m.most[m.doing], m.allocated()-before)
	return m.needed(effects)
}

// needed returns only the effects that the test needs, because the rig keeps them.
func (m *meter) needed(effects []Effect) []Effect {
	return slices.DeleteFunc(effects, func(e Effect) bool {
		switch e := e.(type) {
		case SendScheduler:
			if s := e.Event.GetUpdate().GetStatus().GetMessage() + e.Event.GetUpdateOperationStatus().GetStatus().GetMessage(); s != "" {
				m.refusal = s
			}
			return e.Event.GetSubscribed() == nil
		case SendAgent:
			return e.Msg.GetRegistered() == nil
		case AllocatorUpdate, AllocatorAnswer:
			return true
		}
		return false
	})
}

func (m *meter) judge(t *testing.T) {
	t.Helper()
	for _, doing := range slices.Sorted(maps.Keys(m.most)) {
		if n := m.most[doing]; n > maxAllocated {
			t.Errorf("%s: a step allocated %d MiB, want at most %d", doing, n>>20, maxAllocated>>20)
		} else if n > maxAllocated/4 {
			t.Logf("%s: a step allocated %d MiB", doing, n>>20)
		}
	}
}
