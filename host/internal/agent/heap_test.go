package agent

import (
	goflag "flag"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint/endpointtest"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
)

var heapSeeds = goflag.Uint64("heap-seeds", 30, "run TestLiveHeap with this many seeds")

const (
	// The heap may grow by heapFactor times what the agent counts, plus heapSlack.
	heapFactor = 2
	heapSlack  = 256 << 10
	// A seed ends after heapRounds, or when it has sent heapSent bytes.
	heapRounds, heapSent = 60, 8 << 20
)

// The agent must not use much more memory than its limits count. In this test, custom executors repeat a few random actions with large,
// padded calls. The master has a similar test. To repeat one seed and see what it does:
//
//	go test ./host/internal/agent -v -run 'TestLiveHeap/^170$' -heap-seeds 1000
func TestLiveHeap(t *testing.T) { //nolint:paralleltest // it measures the heap
	newHoarder(t, 0).hoard(sortedKeys(habits)) // the protobuf library builds tables for each type of message, and keeps them
	for seed := range *heapSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			h := newHoarder(t, seed)
			before := liveHeap()
			check := func(when string) {
				counted := h.counted()
				grown := liveHeap() - before
				t.Logf("%s: the heap has grown by %d KiB, and the agent counts %d KiB", when, grown>>10, counted>>10)
				if grown > heapFactor*counted+heapSlack {
					t.Errorf("%s: the agent keeps far more than it counts", when)
				}
			}
			all := sortedKeys(habits)
			names := []string{all[seed%uint64(len(all))]}
			for range pick(h.random, 0, 0, 1, 1, 3) {
				names = append(names, pick(h.random, all...))
			}
			t.Logf("%q with %+v and %+v", names, h.padding, h.sizes)
			h.hoard(names)
			check("after the calls")
			h.teardown()
			check("after the teardown")
			for range 10 {
				h.answer(0)
				h.wait(time.Minute)
			}
			if len(h.a.quota.used) > 0 {
				t.Errorf("the principal has nothing left, but is charged: %v", h.a.quota.used)
			}
			check("at the end")
		})
	}
}

func liveHeap() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // the first one only empties pools
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// hoarder is a tenant that tries to fill the agent's memory. Its calls are decoded by the real API.
type hoarder struct {
	*tenant
	padding endpointtest.Padding
	calls   *endpoint.Calls
	sizes   struct{ data, message, labels, addresses int } // of each status
	latest  *tenantExecutor
	sent    int
	// If lags is set, messages to executors and to the master pile up in queued, as if nobody were reading them.
	lags   bool
	queued []proto.Message
}

func newHoarder(t *testing.T, seed uint64) *hoarder {
	r := rand.New(rand.NewPCG(seed, 0))
	h := &hoarder{
		tenant: newTenant(t, shape{kind: customExecutor, perExecutor: pick(r, 1, 990), perGroup: 1}.withDefaults(), r), calls: endpoint.NewCalls(),
		padding: endpointtest.Padding{Media: pick(r, endpoint.JSON, endpoint.Protobuf), Bytes: pick(r, 0, 32<<10, 32<<10)},
	}
	h.lags = r.IntN(2) == 0
	h.sizes.data, h.sizes.message = pick(r, 0, 1, 64<<10), pick(r, 0, 0, 16<<10, 64<<10)
	h.sizes.labels, h.sizes.addresses = pick(r, 0, 0, 0, 400), pick(r, 0, 0, 0, 400)
	return h
}

// habits are the actions that a hoarder can repeat.
var habits = map[string]func(*hoarder){
	"launch": (*hoarder).launch,
	"update": func(h *hoarder) { h.report(mesos.TaskState_TASK_RUNNING) },
	"finish": func(h *hoarder) { h.report(mesos.TaskState_TASK_FINISHED) },
	"update twice and finish": func(h *hoarder) {
		h.report(mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_FAILED)
	},
	"acknowledge": func(h *hoarder) {
		h.answer(0)
		h.wait(time.Second) // updates with many parts are paced
	},
	"subscribe again": func(h *hoarder) {
		t := h.liveTask()
		h.call(t, &executorv1.Call{Type: executorv1.Call_SUBSCRIBE.Enum(), Subscribe: &executorv1.Call_Subscribe{
			UnacknowledgedUpdates: []*executorv1.Call_Update{h.largeUpdate(t, mesos.TaskState_TASK_RUNNING)},
		}})
	},
	"message": func(h *hoarder) {
		h.call(h.liveTask(), &executorv1.Call{Type: executorv1.Call_MESSAGE.Enum(), Message: &executorv1.Call_Message{Data: make([]byte, h.sizes.data)}})
	},
	"exit": func(h *hoarder) {
		h.exit(h.liveTask().executor.container.id)
		h.answer(acknowledgements)
	},
	"tear down": func(h *hoarder) {
		h.teardown()
		h.answer(acknowledgements)
	},
}

func (h *hoarder) hoard(names []string) {
	for round := 0; round < heapRounds && h.sent < heapSent; round++ {
		for _, h.doing = range names {
			habits[h.doing](h)
		}
	}
}

// counted returns how much the agent counts for the tenant and its history. It first drops what only the test needs.
func (h *hoarder) counted() int {
	h.a.Changes()
	h.did, h.log = nil, nil
	size := h.a.view.history
	for _, n := range h.a.quota.used {
		size += n
	}
	for _, f := range h.a.frameworks {
		for _, t := range f.tasks {
			size -= h.a.overhead(t) // there is no containerizer here
		}
	}
	for _, m := range h.queued {
		size += proto.Size(m)
	}
	return size
}

// launch starts a task, in the latest executor if that runs and has room.
func (h *hoarder) launch() {
	e := h.latest
	if e == nil || e.tasks == h.perExecutor || len(h.liveTasks()) == 0 && len(h.containers) == 0 {
		h.latest = h.newExecutor(0)
	}
	h.send(fromMaster(h.nextLaunch(h.latest)))
	h.answer(acknowledgements)
}

func (h *hoarder) liveTasks() (all []*task) {
	h.eachExecutor(func(e *executor) { all = append(all, e.tasks...) })
	return slices.DeleteFunc(all, func(t *task) bool { return terminal(t.state) })
}

// liveTask returns a task that hasn't ended. It launches one if necessary.
func (h *hoarder) liveTask() *task {
	if len(h.liveTasks()) == 0 {
		h.launch()
	}
	if len(h.liveTasks()) == 0 { // the latest executor has ended
		h.latest = nil
		h.launch()
	}
	return pick(h.random, h.liveTasks()...)
}

func (h *hoarder) report(states ...mesos.TaskState) {
	t := h.liveTask()
	for _, state := range states {
		h.call(t, &executorv1.Call{Type: executorv1.Call_UPDATE.Enum(), Update: h.largeUpdate(t, state)})
	}
}

func (h *hoarder) largeUpdate(t *task, state mesos.TaskState) *executorv1.Call_Update {
	u := h.update(t.id, state)
	u.Status.Data, u.Status.Message = make([]byte, h.sizes.data), new(strings.Repeat("x", h.sizes.message))
	u.Status.Labels = &mesos.Labels{Labels: slices.Repeat([]*mesos.Label{{Key: new("")}}, h.sizes.labels)}
	u.Status.ContainerStatus = &mesos.ContainerStatus{NetworkInfos: slices.Repeat([]*mesos.NetworkInfo{{}}, h.sizes.addresses)}
	return u
}

// call sends a call from a task's executor.
func (h *hoarder) call(t *task, call *executorv1.Call) {
	call.ExecutorId, call.FrameworkId = &mesos.ExecutorID{Value: &t.executor.id}, &mesos.FrameworkID{Value: &t.framework().id}
	ev := ExecutorCall{ID: 1, Container: t.executor.container.id, Call: &executorv1.Call{}}
	length, err := h.padding.Deliver(h.calls, call, ev.Call)
	if err != nil {
		h.t.Fatalf("%v", err)
	}
	if h.sent += length; call.GetSubscribe() != nil {
		ev.ID = CallID(len(h.streams) + 2)
		h.streams[ev.ID] = ev.Container
	}
	h.send(ev)
	for _, effect := range h.did {
		if e, ok := effect.(SendExecutor); ok && h.lags && e.Event.GetAcknowledged() != nil {
			h.queued = append(h.queued, e.Event)
		}
		if e, ok := effect.(SendMaster); ok && h.lags && e.Msg.GetMessage() != nil {
			h.queued = append(h.queued, e.Msg)
		}
	}
}
