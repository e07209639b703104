package web

import (
	"cmp"
	"context"
	"net/url"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/api/web/census"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// listedFramework is a framework with its state in words and the sums of its visible tasks.
type listedFramework struct {
	*master.Framework
	state string
	tasks census.Tally
	share float64
}

// listFrameworks returns the visible frameworks that match, the completed ones last.
func listFrameworks(ctx context.Context, s *census.Sight, match func(*master.Framework) bool) (list []listedFramework) {
	all := slices.AppendSeq(slices.Collect(s.State.Frameworks()), s.State.CompletedFrameworks())
	for f := range s.Frameworks(ctx, slices.Values(slices.DeleteFunc(all, func(f *master.Framework) bool { return !match(f) }))) {
		state := "completed"
		if f.Connected {
			state = "active"
		} else if s.State.Framework(f.ID) == f {
			state = "disconnected"
		}
		list = append(list, listedFramework{f, state, s.TasksOf[f.ID], s.TasksOf[f.ID].Used.Share(s.Usage.Total)})
	}
	return list
}

func frameworks(ctx context.Context, s *census.Sight, params url.Values) func() parts {
	query, state := params.Get("q"), params.Get("state")
	found := census.Search(query)
	order := sorting(params, map[string]func(a, b listedFramework) int{
		"":      func(_, _ listedFramework) int { return 0 },
		"name":  func(a, b listedFramework) int { return compareNames(a.Name, b.Name) },
		"tasks": func(a, b listedFramework) int { return cmp.Compare(b.tasks.Active, a.tasks.Active) },
		"share": func(a, b listedFramework) int { return cmp.Compare(b.share, a.share) },
	})
	return func() parts {
		list := listFrameworks(ctx, s, func(f *master.Framework) bool {
			return query == "" || found(census.TextOf(append([]string{f.Name, f.ID, f.Principal}, some(f.Roles, census.Short)...)...))
		})
		list = slices.DeleteFunc(list, func(f listedFramework) bool {
			return !wanted(state, f.state) && (state != "current" || f.state == "completed")
		})
		slices.SortStableFunc(list, order)
		return tablePage(params, len(list), slices.Values(list), func(f listedFramework) (string, any) {
			return f.ID, stamped{[4]any{f.Framework, f.share, f.tasks.Used, f.tasks.Active}, func() any { return f.row() }}
		})
	}
}

func (f listedFramework) row() object {
	return object{
		"id": f.ID, "name": census.Short(f.Name), "state": f.state, "roles": some(f.Roles, census.Short), "principal": census.Short(f.Principal),
		"active": f.tasks.Active, "used": f.tasks.Used.Floats(), "share": f.share, "registered": millis(f.RegisteredTime),
	}
}

func framework(ctx context.Context, s *census.Sight, params url.Values) func() parts {
	id := params.Get("framework")
	return func() parts {
		list := listFrameworks(ctx, s, func(f *master.Framework) bool { return f.ID == id })
		if len(list) == 0 {
			return nil
		}
		f := list[0]
		o, info := f.row(), f.Info()
		o["user"], o["host"], o["url"] = census.Short(f.User), census.Short(info.GetHostname()), text(info.GetWebuiUrl())
		o["tasks"], o["suppressed"], o["labels"] = f.tasks.ByStatus, some(f.Suppressed, census.Short), labels(info.GetLabels())
		o["failover"], o["reregistered"], o["unregistered"] = f.FailoverTimeout.Milliseconds(), millis(f.ReregisteredTime), millis(f.UnregisteredTime)
		o["capabilities"] = some(info.GetCapabilities(), func(c *mesos.FrameworkInfo_Capability) string { return c.GetType().String() })
		return parts{"framework": o}
	}
}

func offers(ctx context.Context, s *census.Sight, params url.Values) func() parts {
	query, only := params.Get("q"), params.Get("framework")
	found := census.Search(query)
	host := func(o *master.Offer) string { return hostname(s, o.Agent) }
	return func() parts {
		names := map[string]string{}
		for _, f := range listFrameworks(ctx, s, func(f *master.Framework) bool { return wanted(only, f.ID) }) {
			names[f.ID] = census.Short(f.Name)
		}
		var list []*master.Offer
		for o := range s.State.Offers() {
			if name, seen := names[o.Framework]; seen && s.SeesRole(ctx, o.Role) && (query == "" || found(census.TextOf(o.ID, name, host(o), o.Role))) {
				list = append(list, o)
			}
		}
		return tablePage(params, len(list), slices.Values(list), func(o *master.Offer) (string, any) {
			return o.ID, stamped{o, func() any {
				return object{
					"id": o.ID, "framework": ref{o.Framework, names[o.Framework]}, "agent": ref{o.Agent, host(o)}, "role": census.Short(o.Role),
					"has": census.AmountsOf(o.Resources).Floats(), "made": o.Made,
				}
			}}
		})
	}
}

func hostname(s *census.Sight, id string) string {
	if a := s.State.Agent(id); a != nil {
		return census.Short(a.Hostname)
	}
	return ""
}
