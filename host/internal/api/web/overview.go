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
	return func() parts {
		subscribed, byState := slices.Collect(s.Frameworks(ctx, s.State.Frameworks())), map[string]int{}
		for _, f := range subscribed {
			if f.Connected {
				byState["active"]++
			} else {
				byState["disconnected"]++
			}
		}
		return parts{
			"capacity": usage(s.Usage), "tasks": s.Tasks.ByStatus, "agents": s.Agents, "frameworks": byState,
			"roles": largest(listRoles(ctx, s, subscribed), s.Usage.Total),
		}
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
