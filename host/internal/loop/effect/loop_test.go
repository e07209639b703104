package effect

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/loop"
)

// adder is a machine whose state is the sum of its events. Each step's effect is the new sum.
type adder struct{ sum int }

func (a *adder) Step(_ loop.Time, event int) []int {
	a.sum += event
	return []int{a.sum}
}

func (a *adder) State() *int {
	sum := a.sum
	return &sum
}

func noTime() loop.Time { return loop.Time{} }

func nameless(int) string { return "number" }

func TestLoopPublishesBeforeEffects(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var loop *Loop[int, int, int]
		var ran []int
		loop = NewLoop(&adder{}, noTime, func(_ context.Context, effects []int) error {
			for _, e := range effects {
				if *loop.State() < e {
					t.Errorf("effect %d was carried out while the published state was %d", e, *loop.State())
				}
				// Post another event while effects are carried out.
				if e == 6 {
					loop.Post(100)
				}
			}
			ran = append(ran, effects...)
			return nil
		}, nameless)
		if *loop.State() != 0 {
			t.Fatalf("state is %d", *loop.State())
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		for _, n := range []int{1, 2, 3} {
			loop.Post(n)
		}
		go func() { done <- loop.Run(ctx) }()
		synctest.Wait()
		if !slices.Equal(ran, []int{1, 3, 6, 106}) || *loop.State() != 106 || loop.Len() != 0 {
			t.Fatalf("ran %v, state %d", ran, *loop.State())
		}
		cancel()
		if err := <-done; err != nil {
			t.Fatalf("run: %v", err)
		}
		if err := loop.Enqueue(t.Context(), 1); !errors.Is(err, ErrStopped) {
			t.Fatalf("Enqueue on a stopped loop = %v", err)
		}
	})
}

func TestEnqueueWaitsWhileQueueIsFull(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		loop := NewLoop(&adder{}, noTime, func(context.Context, []int) error { return nil }, nameless)
		loop.limit = 2
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for range 2 {
			if err := loop.Enqueue(ctx, 1); err != nil {
				t.Fatalf("enqueue: %v", err)
			}
		}
		short, stop := context.WithTimeout(ctx, time.Second)
		defer stop()
		if err := loop.Enqueue(short, 1); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("Enqueue on a full queue = %v", err)
		}
		loop.Post(1) // never waits
		waiting := make(chan error)
		go func() { waiting <- loop.Enqueue(ctx, 1) }()
		synctest.Wait()
		go func() { _ = loop.Run(ctx) }()
		if err := <-waiting; err != nil {
			t.Fatalf("enqueue: %v", err)
		}
		synctest.Wait()
		if *loop.State() != 4 {
			t.Fatalf("state is %d", *loop.State())
		}
	})
}

func TestLoopStopsWhenAnEffectFails(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		broken := errors.New("broken")
		loop := NewLoop(&adder{}, noTime, func(context.Context, []int) error { return broken }, nameless)
		loop.Post(1)
		if err := loop.Run(t.Context()); !errors.Is(err, broken) {
			t.Fatalf("run: %v", err)
		}
		loop.Post(2)
		if loop.Len() != 0 {
			t.Fatal("a stopped loop accepted an event")
		}
	})
}

func TestLoopLimitsEventsPerRound(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		longest := 0
		ctx, cancel := context.WithCancel(t.Context())
		loop := NewLoop(&adder{}, noTime, func(_ context.Context, effects []int) error {
			longest = max(longest, len(effects))
			return nil
		}, nameless)
		for range 5 * maxRound {
			loop.Post(1)
		}
		done := make(chan error)
		go func() { done <- loop.Run(ctx) }()
		synctest.Wait()
		if *loop.State() != 5*maxRound || longest != maxRound {
			t.Fatalf("state is %d, the longest round had %d events", *loop.State(), longest)
		}
		cancel()
		if err := <-done; err != nil {
			t.Fatalf("run: %v", err)
		}
	})
}

// sleeper is a machine whose steps take as long as the event says.
type sleeper struct{}

func (sleeper) Step(_ loop.Time, event time.Duration) []int {
	time.Sleep(event)
	return []int{1}
}
func (sleeper) State() *int { return new(int) }

func TestSlowestStepAndRoundTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		rounds := 0
		ctx, cancel := context.WithCancel(t.Context())
		loop := NewLoop(sleeper{}, noTime, func(context.Context, []int) error { rounds++; return nil }, time.Duration.String)
		for _, took := range []time.Duration{time.Millisecond, 20 * time.Millisecond, 2 * time.Millisecond} {
			loop.Post(took)
		}
		done := make(chan error)
		go func() { done <- loop.Run(ctx) }()
		time.Sleep(time.Second)
		synctest.Wait()
		want := Step{Event: "20ms", Took: 20 * time.Millisecond}
		if got := loop.Slowest(); got != want || rounds != 2 {
			t.Fatalf("slowest = %+v, in %d rounds", got, rounds)
		}
		time.Sleep(slowWindow)
		loop.Post(5 * time.Millisecond)
		time.Sleep(time.Second)
		synctest.Wait()
		if got := loop.Slowest(); got != want {
			t.Fatalf("slowest after one window = %+v", got)
		}
		into := map[string]float64{}
		loop.Slowest().AddTo(into, "master/")
		if into["master/slowest_step_secs"] != 0.02 || into["master/slowest_step_secs/20ms"] != 0.02 {
			t.Fatalf("metrics are %v", into)
		}
		time.Sleep(slowWindow)
		loop.Post(time.Millisecond)
		time.Sleep(time.Second)
		synctest.Wait()
		if got := loop.Slowest(); got.Event != "5ms" {
			t.Fatalf("slowest after two windows = %+v", got)
		}
		cancel()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	})
}

// idler is a machine that finishes nothing until it gets a 0.
type idler struct {
	adder
	behind uint64
}

func (i *idler) Step(_ loop.Time, event int) []int {
	if i.behind++; event == 0 {
		i.behind = 0
	}
	return nil
}

func (i *idler) Behind() uint64 { return i.behind }

func TestSettleWaitsForBacklog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		loop := NewLoop(&idler{}, noTime, func(context.Context, []int) error { return nil }, nameless)
		loop.Post(1)
		settled := make(chan error, 1)
		go func() { _ = loop.Run(t.Context()) }()
		go func() { settled <- loop.Settle(t.Context()) }()
		if synctest.Wait(); len(settled) > 0 {
			t.Fatal("Settle returned before the event was finished")
		}
		loop.Post(0)
		loop.Post(2) // later events don't count
		if err := <-settled; err != nil {
			t.Error(err)
		}
	})
}

func TestOtherEventsOvertakeWaitingBulk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const bulk, other = 5 * maxBulk, 1_000_000
		var sums []int
		loop := NewLoop(&adder{}, noTime, func(_ context.Context, effects []int) error {
			sums = append(sums, effects...)
			return nil
		}, nameless)
		for range bulk {
			go func() { _ = loop.EnqueueBulk(t.Context(), 1) }()
		}
		synctest.Wait()
		if n := loop.Len(); n != bulk {
			t.Errorf("Len = %d, want %d", n, bulk)
		}
		loop.Post(other)
		go func() { _ = loop.Run(t.Context()) }()
		synctest.Wait()
		if ahead := slices.IndexFunc(sums, func(sum int) bool { return sum >= other }); ahead != maxBulk {
			t.Errorf("%d events went ahead, want %d", ahead, maxBulk)
		}
		if got := *loop.State(); got != bulk+other {
			t.Errorf("the sum is %d, want %d", got, bulk+other)
		}
	})
}

func TestStoppedLoopReleasesWaitingBulk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		loop := NewLoop(&adder{}, noTime, func(context.Context, []int) error { return nil }, nameless)
		for range maxBulk {
			_ = loop.EnqueueBulk(t.Context(), 1)
		}
		errs := make(chan error)
		for range 3 * maxBulk {
			go func() { errs <- loop.EnqueueBulk(t.Context(), 1) }()
		}
		synctest.Wait()
		loop.stop()
		for range 3 * maxBulk {
			if err := <-errs; !errors.Is(err, ErrStopped) {
				t.Fatalf("EnqueueBulk = %v, want ErrStopped", err)
			}
		}
	})
}
