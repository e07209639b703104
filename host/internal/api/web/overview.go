package web

import (
	"cmp"
	"context"
	"net/url"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/api/web/census"
)

// topRoles is how many roles the overview shows.
const topRoles = 6

func overview(ctx context.Context, s *census.Sight, _ url.Values) func() parts {
	failures := s.ListTasks(ctx, (*census.Task).Failed, func(a, b *census.Task) int { return cmp.Compare(b.Ended, a.Ended) })
	return func() parts {
		subscribed, byState := slices.Collect(s.Frameworks(ctx, s.State.Frameworks())), map[string]int{}
		for _, f := range subscribed {
			if f.Connected {
				byState["active"]++
			} else {
				byState["disconnected"]++
			}
		}
		p := parts{
			"capacity": usage(s.Usage), "tasks": listed{failures.Len(), s.Tasks.ByStatus}, "agents": s.Agents, "frameworks": byState,
			"roles": largest(listRoles(ctx, s, subscribed), s.Usage.Total),
		}
		for t := range failures.All {
			p["failure"] = stamped{t, func() any { return failure(t) }}
			break
		}
		return p
	}
}

func largest(list []*role, total census.Amounts) []object {
	slices.SortStableFunc(list, func(a, b *role) int { return cmp.Compare(b.Used.Share(total), a.Used.Share(total)) })
	rows := []object{}
	for _, r := range list {
		if r.direct && len(rows) < topRoles {
			rows = append(rows, object{"id": r.name, "share": r.Used.Share(total), "fair": r.fair()})
		}
	}
	return rows
}

func failure(t *census.Task) object {
	return object{"name": cmp.Or(t.Name, t.ID), "at": t.Ended, "message": census.Short(t.LatestStatus().GetMessage())}
}
