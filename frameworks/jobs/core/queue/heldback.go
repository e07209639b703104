package queue

import (
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// The agent list shows other teams' unused guarantees as free resources, but the allocator doesn't offer those resources.

const guaranteedToOthers = "the free room is held back for other teams' guarantees"

// heldBackFrom returns the amount of free resources that a job can't get because they're guaranteed to other teams.
func (s RequestStatus) heldBackFrom(spec *job.Spec) fleet.Amounts {
	switch {
	case !spec.CanQueue(): // a job that can't queue may use reserved resources, which guarantees don't affect
		return fleet.Amounts{}
	case spec.Preemptible:
		return s.HeldBack
	}
	return s.HeldBack.Plus(s.Borrowable)
}

// withoutHeldBack lowers the given quota by excluding the free resources that the allocator saves for other roles'
// guarantees. It never lowers the quota below the unused part of the team's own guarantee.
func (q *Queue) withoutHeldBack(s *job.Spec, sites []*placement.Site, staying []occupant, quota *placement.Allowance) {
	held := q.status.heldBackFrom(s)
	if held == (fleet.Amounts{}) {
		return
	}
	var free fleet.Amounts
	for _, at := range sites {
		if q.fleet.Usable(at.Agent.ID) {
			free = free.Plus(at.Room.Amounts)
		}
	}
	used := usedBy(staying)
	for n, unlimited := range fleet.Unlimited() {
		room := max(free[n]-held[n], 0)
		if q.guarantee[n] != unlimited {
			room = max(room, q.guarantee[n]-used[n])
		}
		if held[n] > 0 {
			quota.Total[n] = min(quota.Total[n], room)
		}
	}
}

// isHeldBack reports whether other teams' guarantees leave too few resources for the given number of a job's instances.
func (q *Queue) isHeldBack(s *job.Spec, instances int) bool {
	if q.status.heldBackFrom(s) == (fleet.Amounts{}) {
		return false
	}
	sites, _ := q.Present()
	own, _ := q.ownOccupants()
	left := &placement.Allowance{Total: fleet.Unlimited()}
	q.withoutHeldBack(s, sites, own, left)
	q.Look(len(own))
	return !left.Total.Covers(fleet.NeedOf(&s.Task).Amounts.Times(instances))
}

// returnsToLender reports whether the job s can't reuse an instance's resources, because they're borrowed and would go back to the lender.
func (q *Queue) returnsToLender(o occupant, s *job.Spec) bool {
	return o.Borrowed && !s.Preemptible && q.status.heldBackFrom(s) != fleet.Amounts{}
}
