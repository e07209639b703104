package mpi

import (
	"cmp"
	"context"
	"slices"
	"sort"
	"time"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const (
	// maxEntries keeps a REQUEST call within the master's limits.
	maxEntries = 256
	// askTimeout is the timeout for queries to the master. It's short because no offers are handled during a query.
	askTimeout = 2 * time.Second
)

// request tells the allocator which resources the job is waiting for. If the request fails, the job still gets offers.
func (r *runner) request(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	switch vacancies, restricted, err := r.client.Vacancies(ctx, r.Rank); {
	case err != nil:
	case restricted || r.PerAgent > 0 || r.Same != "":
		r.framework.Request(r.onAgents(vacancies)...)
	default:
		r.framework.Request(r.anywhere()...)
	}
}

// anywhere returns request entries that any agent can satisfy: one per rank, or one per batch of ranks if there would be too many.
func (j Job) anywhere() (entries []*mesos.Request) {
	each := (j.Ranks + maxEntries - 1) / maxEntries
	for left := j.Ranks; left > 0; left -= each {
		entries = append(entries, j.sized(min(each, left)).Request(""))
	}
	return entries
}

// onAgents returns one request entry per agent, choosing the agents that already have room for the most ranks. It
// returns no entries if the job can't fit, or needs more than maxEntries agents.
func (j Job) onAgents(vacancies []client.Vacancy) (best []*mesos.Request) {
	type choice struct {
		entries []*mesos.Request
		ranks   int
		free    float64
	}
	groups, most := map[string]choice{}, -1.0
	for _, v := range vacancies {
		name, found := j.groupOf(v.Whole)
		g := groups[name]
		if !found || g.ranks == j.Ranks || len(g.entries) == maxEntries {
			continue
		}
		limit := min(cmp.Or(j.PerAgent, j.Ranks), j.Ranks-g.ranks)
		n := sort.Search(limit, func(n int) bool { return !j.sized(n + 1).Fits(v.Whole) })
		g.entries = append(g.entries, j.sized(n).Request(v.Whole.GetAgentId().GetValue()))
		g.ranks, g.free = g.ranks+n, g.free+min(v.Free, float64(n))
		if groups[name] = g; g.ranks == j.Ranks && g.free > most {
			best, most = g.entries, g.free
		}
	}
	return best
}

// exceedsShare reports whether the allocator is setting resources aside for this job, but the job needs more than its role's fair share.
// The job can only collect the excess from ordinary offers, so it must keep holding its offers for as long as the allocator allows.
func (r *runner) exceedsShare(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	shares, err := r.client.Shares(ctx)
	if err != nil {
		return false
	}
	for _, s := range shares.Roles {
		i := slices.IndexFunc(s.Waiters, func(w allocator.Waiter) bool { return w.Framework == r.framework.ID() })
		if i < 0 || len(s.Waiters[i].Kept) == 0 {
			continue
		}
		for name, fair := range s.Fair {
			if s.Waiters[i].Wants[name] > fair {
				return true
			}
		}
	}
	return false
}
