//go:build unix

package launcher

import (
	"context"
	"os"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

func expectCount(t *testing.T, what string, count *atomic.Int64, want int64) {
	t.Helper()
	if synctest.Wait(); count.Load() != want {
		t.Errorf("%s: got %d, want %d", what, count.Load(), want)
	}
}

// stuckIsolator never finishes cleaning up.
type stuckIsolator struct {
	containerizer.Isolator

	calls atomic.Int64
}

func (s *stuckIsolator) Cleanup(ctx context.Context, _ isolator.CleanupRequest) error {
	s.calls.Add(1)
	<-ctx.Done()
	return nil
}

// When many of one principal's containers end at once, isolators get only a few cleanup calls at a time, and other
// principals don't wait. If the calls hang, each call still gets its full timeout (isolatorPatience) before the
// container is reported as ended.
func TestCleanUpsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const many = 100 * endsAtOnce
		plugin := &stuckIsolator{}
		state := newIsolatorState(containerizer.IsolatorInstance{Name: "stuck", Isolator: plugin})
		close(state.ready)
		l := &Launcher{ctx: t.Context(), isolators: []*isolatorState{state}, volumes: newVolumes(nil)}
		var reported atomic.Int64
		cleanUp := func(principal, id string) {
			l.cleanUpInBackground(l.newContainer(id, record{Principal: principal}), isolatorPatience)
			reported.Add(1)
		}
		for i := range many {
			go cleanUp("mallory", strconv.Itoa(i))
		}
		expectCount(t, "mallory's first calls", &plugin.calls, endsAtOnce)
		go cleanUp("shop", "shops")
		expectCount(t, "calls with shop's", &plugin.calls, endsAtOnce+1)
		time.Sleep(isolatorPatience)
		expectCount(t, "calls after isolatorPatience", &plugin.calls, int64(isolatorPatience/endTurn+1)*endsAtOnce+1)
		expectCount(t, "ends after isolatorPatience", &reported, endsAtOnce+1)
		time.Sleep(many / endsAtOnce * endTurn)
		expectCount(t, "ends after all turns", &reported, many+1)
	})
}

// stuckStore holds up launches at their first checkpoint, and then fails them.
type stuckStore struct {
	forgetful

	puts    atomic.Int64
	release chan struct{}
}

func (s *stuckStore) Put(string, []byte) error {
	s.puts.Add(1)
	<-s.release
	return os.ErrClosed
}

// A principal's launches start a few at a time. Stalled launches delay the same principal's later launches only briefly,
// and don't delay other principals at all.
func TestLaunchesTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := &stuckStore{release: make(chan struct{})}
		defer close(store.release)
		l := &Launcher{ctx: t.Context(), config: Config{Store: store}}
		launch := func(principal string) { _ = l.launch(l.newContainer("c", record{Principal: principal})) }
		for range 2 * launchesAtOnce {
			go launch("mallory")
		}
		expectCount(t, "mallory's first launches", &store.puts, launchesAtOnce)
		go launch("shop")
		expectCount(t, "launches with shop's", &store.puts, launchesAtOnce+1)
		time.Sleep(launchTurn)
		expectCount(t, "launches after the first turns", &store.puts, 2*launchesAtOnce+1)
	})
}

// A principal can run a few downloads that count against its containers' memory, plus one that borrows the agent's memory.
// Neither kind of download waits for the other kind, or for other principals.
func TestDownloadsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := &Launcher{ctx: t.Context()}
		var running atomic.Int64
		download := func(principal string, borrows bool) {
			_ = l.download(t.Context(), l.newContainer("c", record{Principal: principal}), borrows, fetchLimits{}, func(ctx context.Context, _ fetchLimits) error {
				running.Add(1)
				<-ctx.Done()
				return nil
			})
		}
		for n := range 4 * downloadsAtOnce {
			go download("mallory", n%2 == 0)
		}
		expectCount(t, "mallory's downloads", &running, downloadsAtOnce+1)
		go download("shop", true)
		expectCount(t, "downloads with shop's", &running, downloadsAtOnce+2)
	})
}
