package launcher

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// A task's links can make each search for its volumes expensive. Many at once would take the CPUs from the rest of the agent.
func TestSearchesForVolumesTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := &Launcher{ctx: t.Context(), config: Config{LaunchTimeout: time.Minute}}
		of := func(principal string) *container {
			c := &container{ctx: t.Context()}
			c.spec.Principal, c.record.Principal = principal, principal
			return c
		}
		search := func(principal string) <-chan error {
			plan, found := newMerged(), make(chan error, 1)
			plan.volumes = []isolator.Mount{{Type: "tmpfs", Destination: "v"}}
			go func() { found <- l.findVolumes(of(principal), plan) }()
			synctest.Wait()
			return found
		}
		leave, _ := l.searching.takeBriefly(t.Context(), of("mallory"), 1, searchTurn)
		second, other := search("mallory"), search("shop")
		if len(second) != 0 || len(other) != 1 {
			t.Errorf("during a search, %d of the same principal and %d of another have finished", len(second), len(other))
		}
		leave()
		if err := <-second; err != nil {
			t.Error(err)
		}
	})
}
