package worker

import (
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
)

// Sandboxes that take forever to delete don't hold up those of other principals.
func TestSlowRemovalsDelayOnlyTheirPrincipal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const slow = 2 * removalsAtOnce
		begun, end, removed := make(chan string, slow+1), make(chan struct{}), make(chan agent.Event, slow+1)
		defer close(end)
		p := NewSandboxes("", func(e agent.Event) { removed <- e })
		p.remove = func(dir string) error {
			if begun <- dir; dir == "slow" {
				<-end
			}
			return nil
		}
		for range slow {
			p.Remove("batch", "slow")
		}
		synctest.Wait()
		p.Remove("web", "quick")
		synctest.Wait()
		if len(begun) != removalsAtOnce+1 || len(removed) != 1 {
			t.Errorf("%d removals have begun, and %d have ended", len(begun), len(removed))
		}
	})
}

// A goroutine takes several times as much memory as a sandbox, and thousands of sandboxes can be due at once.
func TestWaitingRemovalsHaveNoGoroutines(t *testing.T) { //nolint:paralleltest // it counts goroutines
	synctest.Test(t, func(t *testing.T) {
		const due = 1000
		before, end, removed := runtime.NumGoroutine(), make(chan struct{}), make(chan agent.Event, due)
		p := NewSandboxes("", func(e agent.Event) { removed <- e })
		p.remove = func(string) error { <-end; return nil }
		for range due {
			p.Remove("batch", "slow")
		}
		if n := runtime.NumGoroutine() - before; n > due/10 {
			t.Errorf("there are %d more goroutines", n)
		}
		close(end)
		if synctest.Wait(); len(removed) != due || len(p.waiting)+len(p.workers) > 0 {
			t.Errorf("%d sandboxes were removed, and the port still has %v and %v", len(removed), p.waiting, p.workers)
		}
	})
}
