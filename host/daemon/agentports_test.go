package daemon

import (
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/host/agent"
)

// Sandboxes that take forever to delete don't hold up those of other principals.
func TestSlowRemovalsDelayOnlyTheirPrincipal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const slow = 2 * removalsAtOnce
		begun, end, removed := make(chan string, slow+1), make(chan struct{}), make(chan agent.Event, slow+1)
		defer close(end)
		p := &sandboxPort{post: func(e agent.Event) { removed <- e }, remove: func(dir string) error {
			if begun <- dir; dir == "slow" {
				<-end
			}
			return nil
		}}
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
