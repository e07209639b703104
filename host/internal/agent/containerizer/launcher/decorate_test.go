//go:build unix

package launcher

import (
	"context"
	"log/slog"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/hook"
)

// stuckHooks never answer.
type stuckHooks struct{ launches, ends atomic.Int64 }

func (s *stuckHooks) DecorateContainer(ctx context.Context, _ *containerizer.Spec) error {
	s.launches.Add(1)
	<-ctx.Done()
	return ctx.Err()
}

func (s *stuckHooks) ContainerEnded(ctx context.Context, _ hook.ContainerEndedRequest) error {
	s.ends.Add(1)
	<-ctx.Done()
	return nil
}

// Hooks get only a few of a principal's containers at a time, and other principals don't wait. Even if the calls hang, hooks hear of every end.
func TestHookCallsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const many = 100 * hookCallsAtOnce
		hooks := &stuckHooks{}
		l := &Launcher{ctx: t.Context(), config: Config{Hooks: hooks, LaunchTimeout: time.Minute, Logger: slog.New(slog.DiscardHandler)}}
		launchAndEnd := func(principal, id string) {
			c := l.newContainer(id, record{Principal: principal})
			_ = l.announceEnd(c)
			_ = l.decorate(t.Context(), c, nil)
		}
		expectCalls := func(when string, want int64) {
			t.Helper()
			expectCount(t, "launches "+when, &hooks.launches, want)
			expectCount(t, "ends "+when, &hooks.ends, want)
		}
		for i := range many {
			go launchAndEnd("mallory", strconv.Itoa(i))
		}
		expectCalls("at first", hookCallsAtOnce)
		go launchAndEnd("shop", "shops")
		expectCalls("with shop's", hookCallsAtOnce+1)
		time.Sleep(hookTurn)
		expectCalls("after one turn", 2*hookCallsAtOnce+1)
		time.Sleep(l.config.LaunchTimeout)
		expectCount(t, "ends after the timeout", &hooks.ends, many+1)
	})
}
