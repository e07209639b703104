//go:build unix

package launcher

import (
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

// exitedRuntime says that every container has exited.
type exitedRuntime struct{ runtime }

func (exitedRuntime) exit(c *container) containerizer.Exited { return containerizer.Exited{ID: c.id} }

// Only a few of a principal's ends wait for the agent at a time, so other principals' events don't queue up behind them.
func TestReportsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const many = 10 * endsAtOnce
		l := &Launcher{ctx: t.Context(), volumes: newVolumes("test", nil), events: make(chan containerizer.Event, eventBuffer)}
		all := map[string]*container{}
		end := func(principal, id string) {
			all[id] = l.newContainer(id, record{Principal: principal})
			all[id].runtime = exitedRuntime{}
			go l.ended(all[id])
		}
		expect := func(what string, want int) (last string) {
			t.Helper()
			got := 0
			for synctest.Wait(); len(l.events) > 0; {
				if e, ok := (<-l.events).(containerizer.Exited); ok {
					got, last = got+1, e.ID
				}
			}
			if got != want {
				t.Fatalf("%s: got %d, want %d", what, got, want)
			}
			return last
		}
		for i := range many {
			end("mallory", strconv.Itoa(i))
		}
		reported := expect("mallory's first ends", endsAtOnce)
		end("shop", "shops")
		expect("shop's ends", 1)
		all[reported].destroy()
		expect("ends after the agent has dismissed one", 1)
		time.Sleep(endTurn)
		expect("ends after the first turns", endsAtOnce)
	})
}

// The agent waits for a turn before it checks whether a guest's exit has been recorded.
func TestGuestsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := &Launcher{ctx: t.Context(), folder: t.TempDir()}
		for range endsAtOnce {
			l.takeEndTurn(l.newContainer("stuck", record{Principal: "mallory"}))
		}
		var ended atomic.Int64
		for _, principal := range []string{"mallory", "shop"} {
			go func() {
				if (&guestProcess{launcher: l, c: l.newContainer("a", record{Principal: principal})}).wait(l.ctx) == nil {
					ended.Add(1)
				}
			}()
		}
		expectCount(t, "ends while mallory has no turn", &ended, 1)
		time.Sleep(endTurn)
		expectCount(t, "ends after the first turns", &ended, 2)
	})
}
