package volume

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Each index of a job with persistent volumes has a reservation, which the index's first launch creates. Before that launch, the
// reservation's ID is stored in a job.Home record, so the store knows every reservation. When the job no longer needs the reservation,
// the record moves to a placeholder job (the constant "released"). It stays there until the agent stops listing the reservation.
// Only released reservations are ever destroyed, so restoring a backup of the store deletes no data.
const (
	// residence is the volume name under which Volumes.homes stores reservations.
	residence = ""
	released  = ""
)

func (vs *Volumes) residenceOf(name string, index int) job.Home {
	if homes := vs.homes[residence][name]; index < len(homes) {
		return homes[index]
	}
	return job.Home{}
}

// Residences returns a job's reservations, by index. The caller must not modify them.
func (vs *Volumes) Residences(name string) []job.Home { return vs.homes[residence][name] }

// reside assigns a reservation to a new instance. If reservation is empty, the instance's launch creates a new reservation.
func (vs *Volumes) reside(i *job.Instance, s *job.Spec, reservation string) {
	if reservation == "" {
		vs.Release(i.Job, i.Index)
	}
	h := i.Home()
	i.Reservation = cmp.Or(reservation, i.ID)
	h.Reservation, h.Role, h.Task, h.Used = i.Reservation, s.ReserveIn, i.ID, vs.residenceOf(i.Job, i.Index).Used
	vs.setHome(i.Job, residence, i.Index, h)
}

// NoteUsed marks an instance's reservation as used. Call it once the instance has run.
func (vs *Volumes) NoteUsed(i *job.Instance) {
	if h := vs.residenceOf(i.Job, i.Index); i.Reservation != "" && h.Reservation == i.Reservation {
		h.Used = true
		vs.setHome(i.Job, residence, i.Index, h)
	}
}

// Release gives up the reservation of an index, if it has one.
func (vs *Volumes) Release(name string, index int) {
	if h := vs.residenceOf(name, index); h.Reservation != "" {
		vs.setHome(name, residence, index, job.Home{})
		vs.setHome(released, residence, len(vs.homes[residence][released]), h)
	}
}

// ReleaseAll gives up all reservations of a job.
func (vs *Volumes) ReleaseAll(name string) {
	for index := range len(vs.homes[residence][name]) {
		vs.Release(name, index)
	}
}

// WatchReleased finds the released reservations that can be destroyed, and forgets the ones that are gone. The list of
// agents may be older than a reservation, so a reservation counts as gone only after it has been missing for a while.
func (vs *Volumes) WatchReleased(instances map[string]*job.Instance) {
	before, missing := vs.releasable, vs.missing
	if vs.releasable, vs.missing = nil, nil; len(vs.homes[residence][released]) == 0 {
		return
	}
	vs.releasable, vs.missing = map[fleet.Pool]bool{}, map[string]time.Time{}
	listed, used := map[fleet.Pool]fleet.Stock{}, map[string]bool{}
	for _, a := range vs.fleet.Agents {
		for p, stock := range a.Pools {
			listed[p] = stock
		}
	}
	for _, i := range instances {
		used[i.Reservation] = true
	}
	for n, h := range slices.Clone(vs.homes[residence][released]) {
		id, pool, a := h.Reservation, fleet.ReservationOf(h), vs.fleet.AgentAt(h)
		switch stock, found := listed[pool]; {
		case id == "" || used[id]:
		case found:
			vs.releasable[pool] = stock.Free.Amounts != fleet.Room{}.Amounts
			vs.Out.Revive = vs.Out.Revive || vs.releasable[pool] && !before[pool]
		case a == nil || a.Closed:
		case vs.Now.Sub(cmp.Or(missing[id], vs.Now)) >= step.Patience:
			vs.setHome(released, residence, n, job.Home{})
		default:
			vs.missing[id] = cmp.Or(missing[id], vs.Now)
		}
	}
}

// WantsOffers reports whether the scheduler needs an offer so that it can destroy a released reservation.
func (vs *Volumes) WantsOffers() bool {
	return slices.Contains(slices.Collect(maps.Values(vs.releasable)), true)
}

// ReleasableIn returns the reservations in an offer that are to be destroyed.
func (vs *Volumes) ReleasableIn(stock map[fleet.Pool]fleet.Stock) (pools []fleet.Pool) {
	for p := range stock {
		if vs.releasable[p] {
			pools = append(pools, p)
		}
	}
	slices.SortFunc(pools, func(a, b fleet.Pool) int { return cmp.Compare(a.Reservation, b.Reservation) })
	return pools
}

// CheckResident returns an error if a job needs its first reservation, but the team's volume records already exceed MaxHomes bytes.
func (vs *Volumes) CheckResident(s *job.Spec) error {
	if s.Task.Resident() && vs.homesSize > MaxHomes && vs.homes[residence][s.Name] == nil {
		return fmt.Errorf("%w: the list of the team's volumes has more than %d MiB", job.ErrConflict, MaxHomes>>20)
	}
	return nil
}
