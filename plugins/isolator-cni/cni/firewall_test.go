//go:build linux

package cni

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// fakeProcess notes whether it's stopped.
type fakeProcess struct{ stopped atomic.Bool }

func (p *fakeProcess) Signal(s os.Signal) error {
	p.stopped.Store(s == syscall.SIGSTOP)
	return nil
}

// joinMany adds n processes of a principal until the test ends, and returns the last one.
func joinMany(t *testing.T, f *firewall, principal string, n int) (last *fakeProcess) {
	t.Helper()
	for range n {
		last = &fakeProcess{}
		_, leave := f.join(principal, last)
		t.Cleanup(leave)
	}
	return last
}

func TestBusyPrincipalGivesWay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var f firewall
		mallory, shop := joinMany(t, &f, "mallory", 8), &fakeProcess{}
		if advance(time.Minute); mallory.stopped.Load() {
			t.Error("the only principal is paused")
		}
		for range 3 { // the CNI plugins of one connection
			_, leave := f.join("shop", shop)
			late := joinMany(t, &f, "mallory", 1)
			advance(allowance / 4)
			leave()
			if advance(tick / 2); !mallory.stopped.Load() || !late.stopped.Load() || shop.stopped.Load() {
				t.Error("the busy principal doesn't give way")
			}
		}
		if advance(2 * tick); mallory.stopped.Load() {
			t.Error("the busy principal stays paused")
		}
	})
}

// Busy principals get equal time however many CNI plugins they run, even if other principals are always active.
func TestBusyPrincipalsTakeTurns(t *testing.T) {
	t.Parallel()
	for least, others := range map[int]bool{450: false, 80: true} {
		synctest.Test(t, func(t *testing.T) {
			var f firewall
			a, b := joinMany(t, &f, "a", 16), joinMany(t, &f, "b", 1)
			advance(time.Minute)
			ran := map[[2]bool]int{}
			for n := range 1000 {
				leave := func() {}
				if others {
					_, leave = f.join(fmt.Sprint("other", n), &fakeProcess{})
				}
				advance(tick)
				ran[[2]bool{!a.stopped.Load(), !b.stopped.Load()}]++
				leave()
			}
			if ran[[2]bool{true, true}] > 0 || ran[[2]bool{true, false}] < least || ran[[2]bool{false, true}] < least {
				t.Errorf("with others %v, they ran %v times", others, ran)
			}
		})
	}
}

func TestPausesDontCountAgainstTimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var f firewall
		joinMany(t, &f, "mallory", 8)
		start := time.Now()
		paused, leave := f.join("shop", &fakeProcess{})
		defer leave()
		err := outlast(t.Context(), 20*time.Second, paused)
		if took := time.Since(start); !errors.Is(err, context.DeadlineExceeded) || took < 35*time.Second || took > 41*time.Second {
			t.Errorf("got %v after %v, want a timeout after about twice 20s", err, took)
		}
	})
}

// The shop's portmap exits only after it sees that mallory's portmap is stopped. Mallory's portmap exits only after it has been resumed.
func TestRealPluginsArePaused(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.plugin("portmap", `cat >/dev/null; test $CNI_COMMAND = DEL && exit; cd `+f.dir+`
		if test $CNI_CONTAINERID = mallory; then
			echo $$ >pid; until test -e seen; do sleep 0.01; done
		else
			until grep -qs '^State:.T' /proc/$(cat pid)/status; do sleep 0.01; done; : >seen
		fi; echo {}`)
	f.network("blue", map[string]any{"type": "portmap"})
	results := make(chan error)
	for _, who := range []string{"mallory", "shop"} {
		s := f.spec(who, "blue")
		s.Principal = who
		defer f.cleanup(s)
		go func() {
			_, err := f.i.Prepare(t.Context(), s)
			results <- err
		}()
	}
	if err := errors.Join(<-results, <-results); err != nil {
		t.Error(err)
	}
}

// advance moves the fake clock, and waits for the work that becomes due.
func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}
