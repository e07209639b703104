//go:build linux

package upgrade

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// load keeps running short tasks with the release's `mezzo`. A task may fail only if a daemon restarts while it runs,
// and must never hang.
type load struct {
	site *site
	stop func()
	// phase is odd while a daemon restarts.
	phase             atomic.Int64
	finished, refused atomic.Int64
}

func startLoad(s *site, image string) *load {
	ctx, cancel := context.WithCancel(s.T.Context())
	var running sync.WaitGroup
	l := &load{site: s, stop: func() { cancel(); running.Wait() }}
	s.T.Cleanup(l.stop)
	for _, flags := range [][]string{nil, {"--image", image}} {
		running.Go(func() {
			for !s.T.Failed() && backoff.Sleep(ctx, 100*time.Millisecond) == nil {
				before := l.phase.Load()
				r := s.as(team, s.release).mezzo(teamRun("echo done", flags...)...)
				switch disturbed := before%2 == 1 || l.phase.Load() != before; {
				case r.Status == 0 && r.Stdout == "done\n":
					l.finished.Add(1)
				case disturbed && r.Status > 0:
					l.refused.Add(1)
					s.T.Logf("during a restart: %s", r)
				default:
					s.T.Errorf("a task of the load: %s", r)
				}
			}
		})
	}
	return l
}

// teamRun returns the `mezzo` arguments that run a shell command in the team's role.
func teamRun(line string, flags ...string) []string {
	return append(append([]string{"run", "--role", "eng/web", "--user", "nobody"}, flags...), "--", line)
}

// disturb restarts something, and waits until the cluster finishes tasks again.
func (l *load) disturb(restart func()) {
	l.site.T.Helper()
	l.phase.Add(1)
	restart()
	l.site.await()
	l.phase.Add(1)
	want := l.finished.Load() + 4
	cluster.Within(l.site.T, 4*cluster.Timeout, "the load goes on", func() error {
		if now := l.finished.Load(); now < want {
			return fmt.Errorf("%d of %d tasks have finished", now, want)
		}
		return nil
	})
}
