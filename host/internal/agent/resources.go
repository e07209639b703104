package agent

import (
	"bytes"
	"log/slog"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// fits reports whether resources are all free.
func (a *Agent) fits(r resource.Resources) bool {
	a.recount()
	return a.free.Covers(r.Unallocate())
}

// hold counts resources as used, whether the agent has them or not. It notes that in held. It drops their role, because a tenant can use
// each of its reservations in a thousand roles, and every launch would have to go through all of those.
func (a *Agent) hold(r resource.Resources, held *bool) {
	a.subtractReleased()
	if used, err := a.used.Add(r.Unallocate()); err == nil {
		a.used, a.stale, *held = used, true, true
	}
}

// release undoes hold.
func (a *Agent) release(r resource.Resources, held *bool) {
	if !*held {
		return
	}
	a.released, a.stale, *held = append(a.released, r), true, false
}

// recount brings used and free up to date. With many reservations or ranges, that takes milliseconds, and one event can end thousands of tasks.
// So it happens only before they are read, and when the state is published.
func (a *Agent) recount() {
	if a.stale {
		a.countFree()
	}
}

// subtractReleased takes the released resources out of used. It ignores any that aren't there, because recovered tasks may have had
// the same port.
func (a *Agent) subtractReleased() {
	a.used = a.used.Minus(resource.Sum(a.released, func(r *resource.Resources) resource.Resources { return *r }).Unallocate())
	a.released = nil
}

// countTotal finds out what the agent has, and what of it is free.
func (a *Agent) countTotal() {
	a.total = conversion.Restore(a.machine, a.reserved)
	if sum, err := a.total.Add(a.revocable); err == nil {
		a.total = sum
	}
	a.addProvided()
	a.countFree()
}

// countFree finds out what is free. If tasks use more of something than the agent has, nothing of it is.
func (a *Agent) countFree() {
	a.subtractReleased()
	a.free, a.stale = a.total.Unallocate().Minus(a.used.NonShared()), false
}

// resourcesChanged changes what the machine has. Tasks continue, even if they use more than the agent has now.
func (a *Agent) resourcesChanged(machine resource.Resources) {
	if machine.Equal(a.machine) {
		return
	}
	a.log(slog.LevelWarn, "the agent's resources have changed", slog.String("before", a.machine.String()), slog.String("now", machine.String()))
	a.machine = machine
	a.setInfo()
	a.totalChanged()
}

func (a *Agent) totalChanged() {
	if !a.operating { // otherwise the operations come first
		a.countTotal()
		a.sendTotal()
	}
}

// sendTotal tells the master the agent's total if it differs from what the master knows.
func (a *Agent) sendTotal() {
	infos := a.providers.infos()
	if !a.link.registered || a.link.total.Equal(a.total) && !a.link.disagrees && slices.EqualFunc(infos, a.link.providers, bytes.Equal) {
		return
	}
	// A new number drops the operations that are on their way. They use neither revocable resources nor new disks.
	added := a.total.Minus(a.link.total).Filter(func(r resource.Resource) bool { return r.Provider != "" })
	if a.link.disagrees || !a.link.total.NonRevocable().Equal(a.total.NonRevocable().Minus(added)) {
		a.link.totals++
	}
	a.link.total, a.link.disagrees, a.link.providers = a.total, false, infos
	changed := &linkv1.ResourcesChanged{Resources: encodeAll(a.total), TotalNumber: a.link.totals, Added: encodeAll(added), ProviderInfos: infos}
	a.send(&linkv1.ToMaster{Body: &linkv1.ToMaster_ResourcesChanged{ResourcesChanged: changed}})
}

// encodeAll encodes resources for the master.
func encodeAll(all resource.Resources) [][]byte {
	var out [][]byte
	for _, r := range wire.ToMesos(all, wire.Format{RefinedReservations: true}) {
		out = append(out, encode(r))
	}
	return out
}
