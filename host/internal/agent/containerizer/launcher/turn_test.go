//go:build unix

package launcher

import (
	"context"
	"os"
	"strconv"
	"sync/atomic"
	"syscall"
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

// When many containers of a principal end at once, isolators get only a few calls at a time, and other principals don't wait. Even if
// the calls hang, each has the whole isolatorPatience before its container's end is reported.
func TestCleanUpsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const many = 100 * endsAtOnce
		plugin := &stuckIsolator{}
		state := newIsolatorState(containerizer.IsolatorInstance{Name: "stuck", Isolator: plugin})
		close(state.ready)
		l := &Launcher{ctx: t.Context(), isolators: []*isolatorState{state}, volumes: newVolumes("test", nil)}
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

// stuckProcesses never end.
type stuckProcesses struct{ killed atomic.Int64 }

func (*stuckProcesses) number() int                   { return 0 }
func (*stuckProcesses) close()                        {}
func (s *stuckProcesses) signal(syscall.Signal) error { s.killed.Add(1); return nil }

func (*stuckProcesses) wait(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

// When many containers of a principal are destroyed at once, only a few are killed at a time, and other principals don't wait. Closing the
// launcher kills the rest.
func TestExitsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const many = 10 * endsAtOnce
		ctx, closeLauncher := context.WithCancel(t.Context())
		l, processes := &Launcher{ctx: ctx, folder: t.TempDir()}, &stuckProcesses{}
		l.config.Namespaces = true
		destroy := func(principal, id string) {
			ours, theirs, err := os.Pipe()
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { theirs.Close() })
			c := l.newContainer(id, record{Principal: principal})
			c.process, c.startSocket, c.stopWatching = processes, ours, func() {}
			c.begin()
			go l.follow(c)
			c.destroy()
		}
		for i := range many {
			destroy("mallory", strconv.Itoa(i))
		}
		expectCount(t, "mallory's first kills", &processes.killed, endsAtOnce)
		destroy("shop", "shops")
		expectCount(t, "kills with shop's", &processes.killed, endsAtOnce+1)
		time.Sleep(endTurn)
		expectCount(t, "kills after the first turns", &processes.killed, 2*endsAtOnce+1)
		closeLauncher()
		expectCount(t, "kills after Close", &processes.killed, many+1)
	})
}

// A signal waits while the principal's other signals hold all the turns.
func TestSignalsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := &Launcher{ctx: t.Context(), folder: t.TempDir()}
		var sent atomic.Int64
		send := func(principal string) {
			c := l.newContainer("a", record{Principal: principal})
			if err := new(signalQueue).add(l, c, syscall.SIGTERM, func(syscall.Signal) error { sent.Add(1); return nil }); err != nil {
				t.Error(err)
			}
		}
		for range signalsAtOnce {
			_, _ = l.signaling.takeBriefly(l.ctx, l.newContainer("stuck", record{Principal: "mallory"}), signalsAtOnce, signalTurn)
		}
		send("mallory")
		send("shop")
		expectCount(t, "signals while mallory has no turn", &sent, 1)
		time.Sleep(signalTurn)
		expectCount(t, "signals after the first turns", &sent, 2)
	})
}

// stuckVolumes never finishes unmounting, except for the volume "shops".
type stuckVolumes struct {
	containerizer.Volumes

	stuck atomic.Int64
}

func (s *stuckVolumes) Unmount(ctx context.Context, name string) error {
	if name != "shops" {
		s.stuck.Add(1)
		<-ctx.Done()
	}
	return nil
}

// Unmounts take turns too, because volume plugins may start a process for each call. Calls that hang don't keep the rest waiting forever.
func TestUnmountsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		plugin := &stuckVolumes{}
		l := &Launcher{ctx: t.Context(), volumes: newVolumes("agent", []containerizer.VolumePlugin{{Name: "stuck", Volumes: plugin}})}
		close(l.volumes.plugins[0].ready)
		release := func(principal, id string) {
			c := &container{id: id, record: record{Principal: principal, Volumes: []volumeID{{Plugin: "stuck", Driver: "stuck", Name: id}}}}
			l.volumes.hold(id, principal, c.record.Volumes)
			if err := l.releaseVolumes(c); err != nil && l.ctx.Err() == nil {
				t.Error(err)
			}
		}
		for i := range 10 * endsAtOnce {
			go release("mallory", strconv.Itoa(i))
		}
		synctest.Wait()
		release("shop", "shops")
		for turn := range int64(2) {
			if synctest.Wait(); plugin.stuck.Load() != (turn+1)*endsAtOnce {
				t.Errorf("in turn %d, the plugin has %d of mallory's calls", turn+1, plugin.stuck.Load())
			}
			time.Sleep(releaseTurn) // fake time
		}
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

// A principal can stall many launches, but only a few of them get to download. Other launches don't wait for them.
func TestStalledLaunchesKeepFewDownloads(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := &stuckStore{release: make(chan struct{})}
		l := &Launcher{ctx: t.Context(), config: Config{Store: store}}
		launch := func(principal string, uris ...containerizer.URI) {
			c := l.newContainer("c", record{Principal: principal})
			c.spec = containerizer.Spec{Principal: principal, URIs: uris}
			_ = l.launch(c)
		}
		const many = 3 * downloadedAtOnce
		for range many {
			go launch("mallory", containerizer.URI{})
		}
		time.Sleep(time.Hour)
		expectCount(t, "mallory's launches", &store.puts, downloadedAtOnce)
		go launch("mallory")
		go launch("shop", containerizer.URI{})
		expectCount(t, "launches with two others", &store.puts, downloadedAtOnce+2)
		close(store.release)
		expectCount(t, "all launches", &store.puts, many+2)
	})
}
