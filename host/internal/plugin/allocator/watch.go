package allocator

import (
	"context"
	"fmt"
	"time"
)

const (
	// watchInterval is how often a driver checks whether its plugin makes progress.
	watchInterval = 5 * time.Second
	// stuckAfter is how long a plugin may go without considering updates, or with all its proposals refused, before
	// it's reported. Single refusals are normal: some proposals always come too late.
	stuckAfter = 30 * time.Second
)

// watch reports a plugin that runs but does nothing useful. Nothing else would notice: the stream has no deadline, and
// a refused proposal isn't an error. Refusals are only logged, because a tenant can cause them, and a leader whose plugin
// has a problem hands over.
func (d *Driver) watch(ctx context.Context) error {
	ticker := time.NewTicker(d.watchInterval)
	defer ticker.Stop()
	defer d.plugin.Report("")
	warned := false
	last, considered, useful := d.Stats(), time.Now(), time.Now()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		}
		s, now := d.Stats(), time.Now()
		if s.Considered == s.Sent || s.Considered != last.Considered || s.Generation != last.Generation {
			considered = now
		}
		if s.Accepted != last.Accepted || s.Refused == 0 || s.Refused == last.Refused {
			useful = now
		}
		last = s
		problem, warning := "", ""
		switch {
		case now.Sub(considered) >= d.stuckAfter:
			problem = fmt.Sprintf("it hasn't considered any update for %v: it hangs or is too slow", d.stuckAfter)
			warning = problem
		case now.Sub(useful) >= d.stuckAfter:
			warning = fmt.Sprintf("the master has refused all its proposals for %v; the latest reason: %s", d.stuckAfter, s.Refusal)
		}
		if d.plugin.Report(problem); warning != "" && !warned {
			d.logger.Warn("allocator makes no progress", "problem", warning)
		}
		warned = warning != ""
	}
}
