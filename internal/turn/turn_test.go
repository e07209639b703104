package turn

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyTheSameKeyWaits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var l Lines
		try := func(key string) error {
			ctx, stop := context.WithTimeout(t.Context(), time.Hour)
			defer stop()
			return l.Do(ctx, key, 2, func() error { return nil })
		}
		first, _ := l.Take(t.Context(), "busy", 2)
		second, _ := l.Take(t.Context(), "busy", 2)
		if busy, other := try("busy"), try("other"); !errors.Is(busy, context.DeadlineExceeded) || other != nil {
			t.Errorf("the busy key got %v, and another one %v", busy, other)
		}
		time.AfterFunc(time.Minute, first)
		if err := try("busy"); err != nil {
			t.Errorf("after a turn has ended: %v", err)
		}
		second()
		if len(l.lines) > 0 {
			t.Errorf("lines without callers are left: %v", l.lines)
		}
	})
}

// An agent that leaves its cluster has no successor, so its clean-up must not fail by chance.
func TestFinishingGetsAFreeTurn(t *testing.T) {
	t.Parallel()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	var l Lines
	for range 100 {
		done, err := l.Take(ended, "", 1)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := l.Take(ended, "", 1); err == nil {
			t.Fatal("got a turn that isn't free")
		}
		done()
	}
}
