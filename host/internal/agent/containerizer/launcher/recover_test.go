//go:build unix

package launcher

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strconv"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// starved is a mezzo-init that gets so little CPU time that it neither finishes its setup nor ends when it's killed.
type starved struct {
	killed func()
	gone   chan struct{}
}

func (starved) ended() bool                   { return false }
func (starved) number() int                   { return 0 }
func (starved) close()                        {}
func (p starved) signal(syscall.Signal) error { p.killed(); return nil }

func (p starved) wait(ctx context.Context) error {
	select {
	case <-p.gone:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// newStarved returns a launcher, and recovered containers whose processes call killed instead of ending. They end when gone is closed.
func newStarved(t *testing.T, n int, killed func(*container), gone chan struct{}) (l *Launcher, all []*container) {
	t.Helper()
	l = &Launcher{ctx: t.Context(), folder: t.TempDir(), volumes: newVolumes("test", nil), events: make(chan containerizer.Event, eventBuffer)}
	l.config.Logger, l.config.Namespaces = slog.New(slog.DiscardHandler), true
	for i := range n {
		c := l.newContainer(strconv.Itoa(i), record{})
		c.runtime, c.process = &initRuntime{l}, starved{killed: func() { killed(c) }, gone: gone}
		if err := os.WriteFile(c.file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		all = append(all, c)
	}
	return l, all
}

// A tenant can keep any number of containers in their setup. They delay the next agent no longer than one does.
func TestRecoverDoesntWaitForSlowSetups(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const many = 10
		kills, gone := 0, make(chan struct{})
		l, all := newStarved(t, many, func(*container) { kills++ }, gone)
		began := time.Now()
		for _, r := range l.resumeAll(t.Context(), all) {
			if r.State != containerizer.Unstarted {
				t.Errorf("recovered %+v", r)
			}
		}
		if took := time.Since(began); took >= time.Second || kills != many {
			t.Errorf("killed %d of %d containers in %v", kills, many, took)
		}
		if synctest.Wait(); len(l.events) > 0 {
			t.Errorf("%+v came before the process had ended", <-l.events)
		}
		close(gone)
		if synctest.Wait(); len(l.events) != 2*many {
			t.Errorf("got %d events, want Failed and Cleaned for each container", len(l.events))
		}
	})
}

// A container that is released just before it's killed may have run its command, so it isn't reported as unstarted.
func TestRecoverNoticesALateRelease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		release := func(c *container) { _ = appendStatus(c.file, initproto.AppendRecord(nil, initproto.Released, 0)) }
		gone := make(chan struct{})
		l, all := newStarved(t, 1, release, gone)
		if r := l.resumeAll(t.Context(), all)[0]; r.State != containerizer.Running {
			t.Fatalf("recovered %+v", r)
		}
		close(gone)
		if e := <-l.events; e != (containerizer.Exited{ID: "0", WaitStatus: killedStatus, Known: true}) {
			t.Errorf("got %+v", e)
		}
	})
}

// Containers that run are left alone, even if slow ones have used up all the time before their turn comes.
func TestRecoverKeepsRunningContainersBehindSlowOnes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		killed, gone := map[string]bool{}, make(chan struct{})
		defer close(gone)
		l, all := newStarved(t, 5, func(c *container) { killed[c.id] = true }, gone)
		all[3].record.Guest, all[4].record.Guest = true, true
		released := initproto.AppendRecord(nil, initproto.Released, 0)
		err := errors.Join(appendStatus(all[1].file, released), os.Remove(all[2].file), appendStatus(all[3].file, released), os.Remove(all[4].file))
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range l.resumeAll(t.Context(), all)[1:] {
			if r.State != containerizer.Running || killed[r.ID] {
				t.Errorf("recovered %+v, killed: %v", r, killed[r.ID])
			}
		}
	})
}

// outOfMemory is an isolator whose containers have all run out of memory.
type outOfMemory struct{ recovering }

func (*outOfMemory) Cleanup(context.Context, isolator.CleanupRequest) error { return nil }

func (*outOfMemory) Watch(_ context.Context, _ isolator.WatchRequest, report func(isolator.Limitation) error) error {
	return report(isolator.Limitation{Reason: isolator.LimitationMemory})
}

// Isolators get no calls until the agent has recovered. However long that takes, they can still report what ended a container.
func TestSlowRecoveryLosesNoLimitation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		recovered := make(chan struct{})
		l, all := newStarved(t, 1, nil, nil)
		l.config.Recovered, all[0].process = recovered, nil
		l.isolators = []*isolatorState{newIsolatorState(containerizer.IsolatorInstance{Isolator: &outOfMemory{}})}
		if err := appendStatus(all[0].file, initproto.AppendRecord(nil, initproto.Released, 0)); err != nil {
			t.Fatal(err)
		}
		l.resumeAll(t.Context(), all)
		l.recoverIsolators()
		time.AfterFunc(2*isolatorPatience, func() { close(recovered) })
		first := <-l.events
		if _, ok := first.(containerizer.Limited); !ok {
			t.Errorf("got %#v before the limitation", first)
		}
	})
}
