package web

import (
	"context"
	"maps"
	"net/url"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/api/web/census"
	"github.com/mezzo-cluster/mezzo/host/internal/master/quota"
)

// quotas lists the visible roles with a quota, those that can't get their guarantee first. It visits all agents, so it's
// a view of its own, which rests without holding up the others.
func quotas(ctx context.Context, s *census.Sight, params url.Values) func() parts {
	found := census.Search(params.Get("q"))
	return func() parts {
		all := s.State.Roles().Quotas
		names := slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return !found(census.TextOf(name)) || !s.SeesRole(ctx, name) })
		if len(names) == 0 {
			return parts{"total": 0}
		}
		usage, rows := s.State.RoleUsage(), map[bool][]object{}
		for _, name := range names {
			why, blocked := usage.Shortfall(name)
			row := settingsOf(s, name)
			row["consumed"], row["shortfall"], row["blocked"] = quota.Numbers(usage.Roles[name].Consumed.All()), why, blocked
			rows[blocked] = append(rows[blocked], row)
		}
		return parts{"total": len(names), "blocked": len(rows[true]), "quotas": slices.Concat(rows[true], rows[false])[:min(len(names), pageSize)]}
	}
}

// roleSettings shows what is set for one role. Any role can be given a quota, so it needn't be in use.
func roleSettings(ctx context.Context, s *census.Sight, params url.Values) func() parts {
	return func() parts {
		if name := params.Get("id"); s.SeesRole(ctx, name) {
			return parts{"role": settingsOf(s, name)}
		}
		return parts{"hidden": true}
	}
}

func settingsOf(s *census.Sight, role string) object {
	q := s.State.Roles().Quotas[role]
	return object{
		"id": role, "weight": s.State.Roles().Weight(role), "guarantees": quota.Numbers(q.Guarantees.All()), "limits": quota.Numbers(q.Limits.All()),
	}
}
