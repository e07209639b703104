package web

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/api/web/census"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// machines lists the machines whose schedule and status the viewer may both see. With `machine`, it lists only that one.
func (u *UI) machines(ctx context.Context, who auth.Principal, s *master.State, params url.Values) (parts, error) {
	v, err := view.New(ctx, u.Control, who, s)
	if err != nil {
		return nil, err
	}
	found, shown := census.Search(params.Get("q")), map[*registry.Machine]bool{}
	for _, m := range v.Machines(ctx, authorizer.GetMaintenanceStatus) {
		shown[m] = wanted(params.Get("machine"), m.Key()) && wanted(params.Get("state"), machineState(m)) && found(census.TextOf(m.Hostname, m.IP))
	}
	list := slices.DeleteFunc(v.Machines(ctx, authorizer.GetMaintenanceSchedule), func(m *registry.Machine) bool { return !shown[m] })
	slices.SortStableFunc(list, func(a, b *registry.Machine) int { return cmp.Compare(a.Start, b.Start) })
	answers, words := v.Answers(ctx), map[string]string{"ACCEPT": " agrees", "DECLINE": " declines", "UNKNOWN": " hasn't answered"}
	return tablePage(params, len(list), slices.Values(list), func(m *registry.Machine) (string, any) {
		return m.Key(), object{
			"id": m.Key(), "hostname": m.Hostname, "ip": m.IP, "state": machineState(m),
			"start": time.Unix(0, m.Start).UnixMilli(), "duration": m.Duration.Milliseconds(), "endless": m.Endless,
			"answers": some(answers[m], func(o *master.InverseOffer) string {
				return census.Short(cmp.Or(s.Framework(o.Framework).Name, o.Framework)) + words[o.Answer.String()]
			}),
		}
	}), v.Err()
}

func machineState(m *registry.Machine) string {
	if m.Down {
		return "down"
	}
	return "scheduled"
}
