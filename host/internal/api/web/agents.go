package web

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/api/web/census"
)

func agents(ctx context.Context, s *census.Sight, params url.Values) func() parts {
	orders := map[string]func(a, b *census.Agent) int{"": func(a, b *census.Agent) int { return compareNames(a.Name, b.Name) }}
	for i, name := range census.Resources() {
		orders[name] = func(a, b *census.Agent) int { return cmp.Compare(b.Used[i], a.Used[i]) }
	}
	found, state := census.Search(params.Get("q")), params.Get("state")
	list := s.ListAgents(ctx, func(a *census.Agent) bool { return wanted(state, a.Status) && found(a.Text) }, sorting(params, orders))
	return func() parts {
		return tablePage(params, list.Len(), list.All, func(a *census.Agent) (string, any) {
			return a.ID, stamped{[2]any{a, s.Layout.Of(a.ID).Version}, func() any { return agentRow(s, a) }}
		})
	}
}

func usage(u census.Usage) object {
	o := object{"total": u.Total.Floats(), "used": u.Used.Floats(), "offered": u.Offered.Floats(), "reserved": u.Reserved.Floats()}
	o["idle"] = u.Idle.Floats()
	return o
}

func agentRow(s *census.Sight, a *census.Agent) object {
	o := usage(a.Usage)
	o["id"], o["name"], o["state"], o["tasks"] = a.ID, a.Name, a.Status, len(s.Layout.Of(a.ID).Tasks[a.ID])
	o["os"] = a.Attributes["os"]
	if a.Registered != nil {
		o["registered"] = millis(a.Registered.RegisteredTime)
		if why := a.Registered.Refusal(); why != "" {
			o["refusal"] = why
		}
	}
	return o
}

func agent(_ context.Context, s *census.Sight, params url.Values) func() parts {
	id := params.Get("agent")
	return func() parts {
		a := s.Layout.Of(id).Agents[id]
		if a == nil {
			return nil
		}
		o, byRole := agentRow(s, a), []object{}
		o["attributes"] = some(slices.Sorted(maps.Keys(a.Attributes)), func(name string) string { return name + "=" + a.Attributes[name] })
		if r := a.Registered; r != nil {
			o["address"], o["version"], o["reregistered"] = census.Short(r.HTTPAddress), census.Short(r.Version), millis(r.ReregisteredTime)
		}
		o["deactivated"], o["draining"] = s.State.Deactivation(id) != nil, s.State.Deactivation(id).Draining()
		for name, u := range a.Roles {
			if len(byRole) < maxItems && u != (census.Usage{Offered: u.Offered}) {
				byRole = append(byRole, object{"id": census.Short(name), "used": u.Used.Floats(), "reserved": u.Reserved.Floats()})
			}
		}
		o["roles"] = byRole
		return parts{"agent": o}
	}
}
