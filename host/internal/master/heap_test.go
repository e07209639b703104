package master

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint/endpointtest"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

var heapSeeds = flag.Uint64("heap-seeds", 40, "run TestLiveHeap with this many seeds")

const (
	// The heap may grow by heapFactor times what the master counts, plus heapSlack.
	heapFactor = 2
	heapSlack  = 128 << 10
	// A seed ends after heapRounds, or when it has done heapWork. Each part of a call and each KiB of a request counts as 1.
	heapRounds, heapWork = 100, 15_000
)

// Limits only help if the master counts what it really keeps. It's easy to keep more by accident: spare capacity, a part of a large request,
// unknown fields, or an old copy. In this test, a tenant repeats a few random actions with large, padded calls, so that any such memory adds
// up. To repeat one seed and see what it does:
//
//	go test ./host/internal/master -v -run 'TestLiveHeap/^170$' -heap-seeds 1000
func TestLiveHeap(t *testing.T) { //nolint:paralleltest // it measures the heap
	warmUp(t)
	for seed := range *heapSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			h := newHoarder(t, seed)
			before := int(heap())
			check := func(when string) {
				counted := h.counted()
				grown := int(heap()) - before
				t.Logf("%s: the heap has grown by %d KiB, and the master counts %d KiB", when, grown>>10, counted>>10)
				if grown > heapFactor*counted+heapSlack {
					t.Errorf("%s: the master keeps far more than it counts", when)
				}
			}
			h.hoard()
			t.Logf("%v in %+v, %+v: %d frameworks, %d tasks", h.habits, h.shape, h.padding,
				h.m.frameworks.len(), h.m.tasks.len())
			t.Logf("grown: %v", slices.Sorted(maps.Keys(h.grown)))
			check("after the calls")
			h.tearDown()
			check("after the teardown")
			h.forget()
			if a := h.m.accounts[holder{aPrincipal, grownPrincipal}]; a != nil {
				t.Errorf("the principal has nothing left, but is charged for %+v", *a)
			}
			check("at the end")
			runtime.KeepAlive(h)
		})
	}
}

// warmUp makes the protobuf library build the tables that it keeps for each type of message.
func warmUp(t *testing.T) {
	h := newHoarder(t, 0)
	h.habits, h.padding = slices.Sorted(maps.Keys(habits)), endpointtest.Padding{}
	h.hoard()
}

// hoarder is a tenant that tries to fill the master's memory. Its calls are decoded by the real API.
type hoarder struct {
	*grower
	padding endpointtest.Padding
	// split is how many pieces of a task's resources the master can merge.
	split  int
	habits []string
	calls  *endpoint.Calls
	// variant seeds the changes to the calls of the current habit. Calls stay unchanged if it's 0.
	variant uint64
	// grown has the fields that were grown, for the log.
	grown map[string]bool
	work  int
	// secrets keeps each launch's secrets in memory, as the queue to a slow agent would.
	secrets map[uint64][][]byte
	// If lags is set, unread collects all changes, like an event stream that nobody reads.
	lags   bool
	unread []Change
}

func newHoarder(t *testing.T, seed uint64) *hoarder {
	r := rand.New(rand.NewPCG(seed, 0))
	h := &hoarder{calls: endpoint.NewCalls(), grown: map[string]bool{}, secrets: map[uint64][][]byte{}, lags: r.IntN(4) == 0}
	h.grower = newGrower(t, r, shape{
		roles: draw(r, 1, 1, 1, 15), roleLength: draw(r, 1, 200), depth: draw(r, 1, 1, 2), labels: draw(r, 1, 1, 16),
		shared: r.IntN(2) == 0, ranges: draw(r, 0, 1, 1, 140), parts: draw(r, 0, 1, 1, 5), copies: draw(r, 1, 1, 10),
		executor: draw(r, "none", "one", "own", "group"),
	})
	h.padding = endpointtest.Padding{Media: draw(r, endpoint.JSON, endpoint.Protobuf), Bytes: draw(r, 0, 16<<10, 16<<10)}
	h.split = draw(r, 0, 0, 100)
	// The seeds cover every habit. A habit often runs alone, because memory that the master counts for other habits can hide a leak.
	names := slices.Sorted(maps.Keys(habits))
	h.habits = []string{names[seed%uint64(len(names))]}
	for range draw(r, 0, 0, 1, 1, 3) {
		h.habits = append(h.habits, oneOf(r, append(names, "launch", "launch")...))
	}
	h.m.cfg.MaxCompletedFrameworks, h.m.cfg.MaxCompletedTasks = 2, draw(r, 2, 1000)
	h.measure = h.stepThroughAPI
	return h
}

// stepThroughAPI takes a step. If the event is a call, the master gets it as the API would decode it.
func (h *hoarder) stepThroughAPI(ev Event) []Effect {
	switch e := ev.(type) {
	case Call:
		if e.Call = h.deliver(e.Call); e.Call == nil {
			return nil
		}
		e.Constraints, e.Reply = constraintsIn(e.Call), 1
		ev = e
	case Subscribe:
		s := h.deliver(&scheduler.Call{Type: scheduler.Call_SUBSCRIBE.Enum(), Subscribe: &scheduler.Call_Subscribe{
			FrameworkInfo: e.Info, SuppressedRoles: e.Suppressed, OfferConstraints: someConstraints(h.subroles[0]),
		}}).GetSubscribe()
		if s.GetFrameworkInfo().GetPrincipal() != grownPrincipal {
			return nil
		}
		ev = Subscribe{Stream: e.Stream, Info: s.GetFrameworkInfo(), Suppressed: s.GetSuppressedRoles(), Constraints: CompileConstraints(s.GetOfferConstraints())}
	}
	effects := h.m.Step(h.now, ev)
	for _, e := range effects {
		if e, ok := e.(SendScheduler); ok && e.Event.GetError() != nil && len(h.streams[e.Stream]) == 0 {
			h.refusal = e.Event.GetError().GetMessage()
		}
		if e, ok := e.(Reply); ok && e.Code != ReplyOK {
			h.refusal = e.Message
		}
		if e, ok := e.(SendAgent); ok && len(e.Msg.GetRunTask().GetSecrets()) > 0 {
			h.secrets[e.Msg.GetRunTask().GetNumber()] = e.Msg.GetRunTask().GetSecrets()
		}
	}
	if _, changes := h.m.Changes(); h.lags {
		h.unread = append(h.unread, changes...)
	}
	delete(h.replies, 1)
	return h.needed(effects)
}

// hoard repeats the habits. It changes a habit's calls in the same way each time, until the master refuses one.
func (h *hoarder) hoard() {
	h.join()
	h.reserve(mustParse("disk:10000"), 1, 0)
	h.reserve(mustParse("mem:100"), h.parts, h.labels)
	h.work = 0
	variants := make([]uint64, len(h.habits))
	for round := 0; round < heapRounds && h.work < heapWork; round++ {
		for i, name := range h.habits {
			h.variant, h.refusal = cmp.Or(variants[i], h.random.Uint64()), ""
			habits[name](h)
			if variants[i] = h.variant; h.refusal != "" {
				variants[i] = 0
			}
		}
	}
	h.variant = 0
}

// counted returns how much the master counts for the tenant, under any of its limits. It first drops what only the test needs.
func (h *hoarder) counted() (size int) {
	h.did, h.streams, h.ended = nil, map[StreamID][]*scheduler.Event{}, map[StreamID]bool{}
	waiting := map[uint64][][]byte{}
	for t := range h.m.tasksOn.all(h.agentID) {
		if s := h.secrets[t.launch]; s != nil {
			waiting[t.launch] = s
		}
	}
	h.secrets = waiting
	if a := h.m.accounts[holder{aPrincipal, grownPrincipal}]; a != nil {
		size = a.present + a.past
	}
	for _, c := range h.unread {
		size += c.Size()
	}
	for f := range h.m.completedFrameworks.tree.below("") { // only their number is limited
		size += len(f.Encoded)
	}
	return size + h.m.extraOfferBytes[grownPrincipal] + totalSize(h.agent().Total.Reserved())
}

// tearDown removes the tenant's frameworks. Their tasks and executors keep running.
func (h *hoarder) tearDown() {
	for _, id := range h.frameworks {
		h.step(Teardown{Framework: id})
	}
}

// forget ends the remaining tasks and executors, and pushes the tenant's frameworks out of the history.
func (h *hoarder) forget() {
	if o := h.m.orphans[h.agentID]; o != nil {
		for _, ref := range slices.SortedFunc(maps.Keys(o.tasks), func(a, b taskRef) int {
			return slices.Compare([]string{a.framework, a.task}, []string{b.framework, b.task})
		}) {
			if e := o.tasks[ref].executor; e != nil {
				h.say(h.conn, &linkv1.ExecutorExited{FrameworkId: e.Framework, ExecutorId: e.ID})
			} else {
				h.say(h.conn, update(ref.framework, h.agentID, ref.task, 1, mesos.TaskState_TASK_KILLED, mesos.TaskState_TASK_KILLED))
			}
		}
	}
	h.frameworks, h.lags, h.unread = nil, false, nil
	for range h.m.cfg.MaxCompletedFrameworks {
		h.join()
	}
	h.tearDown()
}
