package scheduler

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

func TestPrincipalsShareAThrottle(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const interval, capacity = 2 * time.Millisecond, 1000
		all, began := Throttles{"*": NewThrottle(interval, capacity)}, time.Now()
		var flood sync.WaitGroup
		var passed atomic.Int64
		for range 2 * capacity {
			flood.Go(func() {
				if all.wait(t.Context(), "mallory", scheduler.Call_KILL) == nil {
					passed.Add(1)
				}
			})
		}
		synctest.Wait()
		if err := all.wait(t.Context(), "shop", scheduler.Call_SUBSCRIBE); err != nil || time.Since(began) > 10*interval {
			t.Errorf("another principal got %v after %v", err, time.Since(began))
		}
		flood.Wait()
		if n, took := passed.Load(), time.Since(began); n != capacity+1 || took.Round(interval) != (capacity+1)*interval {
			t.Errorf("%d calls passed in %v", n, took)
		}
	})
}
