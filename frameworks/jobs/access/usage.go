package access

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/cluster/ledger"
)

// Ledger returns the resource usage, up to now, of the jobs that the caller may view. Access to a purged job is decided by its name alone.
func (t *Team) Ledger(ctx context.Context, now time.Time) (ledger.Ledger[job.Consumer], error) {
	state := t.state()
	if t.team.ID != "" && state.Owner != "" && state.Owner != t.team.ID { // the state belongs to an earlier team of this name
		return nil, nil
	}
	whole, visible := state.Ledger(now), map[string]bool{}
	for _, p := range whole {
		for _, r := range p.Rows {
			visible[r.Key.Job] = false
		}
	}
	names := slices.Sorted(maps.Keys(visible))
	objects := make([]object, len(names))
	for n, name := range names {
		objects[n] = t.storedOrNot(state.Job(name), "", name)
	}
	seen, err := t.sees(ctx, objects...)
	if err != nil {
		return nil, err
	}
	for n, name := range names {
		visible[name] = seen[n].allowed
	}
	return whole.Filter(func(c job.Consumer) bool { return visible[c.Job] }), nil
}
