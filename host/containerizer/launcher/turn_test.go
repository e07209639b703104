package launcher

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// stuckIsolator never finishes cleaning up, except for the container "shops".
type stuckIsolator struct {
	containerizer.Isolator

	stuck atomic.Int64
}

func (s *stuckIsolator) Cleanup(ctx context.Context, r isolator.CleanupRequest) error {
	if r.Container.ID != "shops" {
		s.stuck.Add(1)
		<-ctx.Done()
	}
	return nil
}

// When many containers of a principal end at once, isolators get only a few calls at a time, and other principals don't wait. Even if
// some calls hang, every clean-up starts before its container's end is reported.
func TestCleanUpsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const many = 10 * cleanUpsAtOnce
		plugin := &stuckIsolator{}
		state := newIsolatorState(containerizer.IsolatorInstance{Name: "stuck", Isolator: plugin})
		close(state.ready)
		l := &Launcher{ctx: t.Context(), isolators: []*isolatorState{state}}
		cleanUp := func(principal, id string) {
			if err := l.cleanUpIsolators(&container{id: id, record: record{Principal: principal}}); err != nil && l.ctx.Err() == nil {
				t.Error(err)
			}
		}
		expect := func(when string, want int64) {
			t.Helper()
			if synctest.Wait(); plugin.stuck.Load() != want {
				t.Errorf("%s, the isolator has %d of mallory's calls, want %d", when, plugin.stuck.Load(), want)
			}
		}
		for i := range many {
			go cleanUp("mallory", strconv.Itoa(i))
		}
		synctest.Wait()
		cleanUp("shop", "shops")
		expect("when shop is done", cleanUpsAtOnce)
		time.Sleep(turnPatience)
		expect("after the first turns", 2*cleanUpsAtOnce)
		time.Sleep(isolatorPatience - 2*turnPatience)
		expect("before the ends are reported", many)
	})
}
