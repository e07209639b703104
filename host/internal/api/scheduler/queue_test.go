package scheduler

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

const revive = scheduler.Call_REVIVE

func TestQueueKeepsTheOrderOfArrival(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		queues := newCallQueues()
		var mu sync.Mutex
		var order []int
		var wait sync.WaitGroup
		for i := range 20 {
			call := queues.join("p", "f", revive)
			wait.Go(func() {
				defer call.done()
				time.Sleep(time.Duration(20-i) * time.Millisecond) // later calls are authorized sooner
				if call.wait(t.Context()) == nil {
					mu.Lock()
					defer mu.Unlock()
					order = append(order, i)
				}
			})
		}
		wait.Wait()
		if len(order) != 20 || !slices.IsSorted(order) {
			t.Errorf("got order %v, want 0 to 19", order)
		}
		if len(queues.all) != 0 {
			t.Errorf("%d queues are left, want 0", len(queues.all))
		}
	})
}

func TestCanceledCallDoesNotLetOthersOvertake(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		queues := newCallQueues()
		first, second, third := queues.join("p", "f", revive), queues.join("p", "f", revive), queues.join("p", "f", revive)
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		if second.wait(canceled) == nil {
			t.Error("wait of a canceled call returned no error")
		}
		second.done()
		reached := make(chan struct{})
		go func() {
			defer third.done()
			if err := third.wait(t.Context()); err != nil {
				t.Error(err)
			}
			close(reached)
		}()
		synctest.Wait()
		select {
		case <-reached:
			t.Error("the third call overtook the first")
		default:
		}
		first.done()
		<-reached
	})
}

func TestFrameworksDoNotWaitForEachOther(t *testing.T) {
	t.Parallel()
	queues := newCallQueues()
	first := queues.join("p", "f", revive)
	defer first.done()
	for _, key := range []queueKey{{"p", "g"}, {"p", ""}, {"p", ""}, {"stranger", "f"}} {
		call := queues.join(key.principal, key.framework, revive)
		if err := call.wait(t.Context()); err != nil {
			t.Error(err)
		}
		call.done()
	}
}

// A client can send and cancel any number of calls while its first one waits.
func TestCanceledCallIsFreed(t *testing.T) {
	t.Parallel()
	queues := newCallQueues()
	defer queues.join("p", "f", revive).done()
	call := queues.join("p", "f", scheduler.Call_SUBSCRIBE)
	defer queues.join("p", "f", revive).done()
	canceled := weak.Make(call)
	call.done()
	runtime.GC()
	if canceled.Value() != nil {
		t.Error("the canceled call is still in memory")
	}
}

// ACCEPT calls wait for all earlier updates, but are then authorized in parallel.
func TestAcceptsWaitOnlyForUpdates(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		queues := newCallQueues()
		var updates []*queuedCall
		ready := make(chan struct{}, 6)
		for range 3 {
			updates = append(updates, queues.join("p", "f", scheduler.Call_UPDATE_FRAMEWORK))
			for range 2 {
				accept := queues.join("p", "f", scheduler.Call_ACCEPT)
				go func() { accept.awaitUpdates(); ready <- struct{}{} }()
			}
		}
		for _, step := range []struct{ update, want int }{{1, 0}, {0, 4}, {2, 6}} {
			updates[step.update].done()
			synctest.Wait()
			if len(ready) != step.want {
				t.Errorf("after update %d: %d calls are ready, want %d", step.update, len(ready), step.want)
			}
		}
	})
}
