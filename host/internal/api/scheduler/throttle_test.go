package scheduler

import (
	"context"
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

// The limiter can't take back a call once later ones are scheduled. So hanging up must not let a principal schedule more.
func TestHangingUpDelaysNobodyElse(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const interval = 2 * time.Millisecond
		all, began := Throttles{"*": NewThrottle(interval, 1000)}, time.Now()
		var previous context.CancelFunc = func() {}
		for range 1000 {
			ctx, hangUp := context.WithCancel(t.Context())
			go func() { _ = all.wait(ctx, "mallory", scheduler.Call_KILL) }()
			synctest.Wait()
			previous()
			previous = hangUp
		}
		previous()
		if err := all.wait(t.Context(), "shop", scheduler.Call_SUBSCRIBE); err != nil || time.Since(began) > 10*interval {
			t.Errorf("another principal got %v after %v", err, time.Since(began))
		}
		synctest.Wait()
		if shared := all["*"]; shared.waiting != 0 || len(shared.lines) != 0 {
			t.Errorf("%d calls of %d principals still count as waiting", shared.waiting, len(shared.lines))
		}
	})
}
