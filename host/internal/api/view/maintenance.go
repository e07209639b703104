package view

import (
	"cmp"
	"context"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	allocatorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/maintenance"
)

// MachineObject returns a machine as policies see it.
func MachineObject(m *registry.Machine) auth.Object {
	return &auth.Machine{Hostname: m.Hostname, IP: m.IP}
}

// Machines returns the machines in the maintenance schedule for which the caller is allowed an action.
func (v *Viewer) Machines(ctx context.Context, action authorizer.Action) []*registry.Machine {
	allowed, err := v.control.View(ctx, v.who, action)
	if err != nil {
		v.err = err
		return nil
	}
	seen := slices.Collect(auth.Select(ctx, allowed, v.State.Machines(), MachineObject))
	v.err = cmp.Or(v.err, allowed.Err())
	return seen
}

// MaintenanceSchedule returns the fields of a maintenance.Schedule, earliest window first.
func (v *Viewer) MaintenanceSchedule(ctx context.Context) []endpoint.List {
	machines, windows := v.Machines(ctx, authorizer.GetMaintenanceSchedule), map[registry.Window][]*registry.Machine{}
	slices.SortStableFunc(machines, func(a, b *registry.Machine) int { return cmp.Compare(a.Start, b.Start) })
	for _, m := range machines {
		windows[m.Window] = append(windows[m.Window], m)
	}
	return []endpoint.List{{Name: "windows", OmitEmpty: true, Elements: func(yield func(endpoint.Element) bool) {
		for _, m := range machines {
			if same := windows[m.Window]; same[0] == m && !yield(windowOf(same)) {
				return
			}
		}
	}}}
}

// windowOf returns the window that some machines share.
func windowOf(machines []*registry.Machine) endpoint.Element {
	return endpoint.Element{
		Head:  &maintenance.Window{},
		Lists: []endpoint.List{{Name: "machine_ids", Each: endpoint.Messages(slices.Values(machines), master.MachineID)}},
		Tail:  &maintenance.Window{Unavailability: master.Unavailability(machines[0])},
	}
}

// Answers returns the inverse offers of the frameworks that the caller may see, by machine.
func (v *Viewer) Answers(ctx context.Context) map[*registry.Machine][]*master.InverseOffer {
	all := map[*registry.Machine][]*master.InverseOffer{}
	for f := range v.Frameworks(ctx, v.State.Frameworks()) {
		for o := range v.State.InverseOffers(f.ID) {
			all[o.Machine] = append(all[o.Machine], o)
		}
	}
	return all
}

// MaintenanceStatus returns the fields of a maintenance.ClusterStatus: which machines are down, and what frameworks have answered about
// the others.
func (v *Viewer) MaintenanceStatus(ctx context.Context) []endpoint.List {
	var draining, down []*registry.Machine
	for _, m := range v.Machines(ctx, authorizer.GetMaintenanceStatus) {
		if m.Down {
			down = append(down, m)
		} else {
			draining = append(draining, m)
		}
	}
	answers := v.Answers(ctx)
	withAnswers := func(m *registry.Machine) *maintenance.ClusterStatus_DrainingMachine {
		d := &maintenance.ClusterStatus_DrainingMachine{Id: master.MachineID(m)}
		for _, o := range answers[m] {
			d.Statuses = append(d.Statuses, &allocatorv1.InverseOfferStatus{
				Status: &o.Answer, FrameworkId: &mesos.FrameworkID{Value: &o.Framework}, Timestamp: Time(o.At),
			})
		}
		return d
	}
	return []endpoint.List{
		{Name: "draining_machines", OmitEmpty: true, Each: endpoint.Messages(slices.Values(draining), withAnswers)},
		{Name: "down_machines", OmitEmpty: true, Each: endpoint.Messages(slices.Values(down), master.MachineID)},
	}
}
