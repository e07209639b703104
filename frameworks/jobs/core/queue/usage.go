package queue

import (
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// SetLimit records the role's quota and its unused part, by resource name. The new values take effect with the next agent list.
func (q *Queue) SetLimit(limits, unused map[string]float64) {
	q.limit, q.unused = fleet.LimitOf(limits), fleet.LimitOf(unused)
}

// occupant is an instance, with the resources that it uses on its agent.
type occupant struct {
	*job.Instance

	spec *job.Spec
	need *fleet.Need
}

// occupantsOf converts instances to occupants. It omits the instances that don't count toward the team's quota.
func occupantsOf(e *cache.Entry, instances []*job.Instance) (all []occupant) {
	var previous occupant
	for _, i := range instances {
		o := occupant{i, previous.spec, previous.need}
		if previous.Instance == nil || previous.Revision != i.Revision {
			o.spec = &e.VersionOf(i).Spec
			o.need = fleet.NeedOf(&o.spec.Task)
		}
		if previous = o; len(o.spec.Roles)+len(o.spec.Task.Revocable) == 0 && i.Reservation == "" {
			o.need = o.need.On(i.GPU.Holder)
			all = append(all, o)
		}
	}
	return all
}

// Occupants returns a job's instances that count toward the team's quota.
func Occupants(e *cache.Entry) []occupant {
	active, _ := job.Split(e.Instances, func(i *job.Instance) bool { return i.Phase.Active() })
	return occupantsOf(e, active)
}

// Listing must be called just before the agent list is requested.
func (q *Queue) Listing() { clear(q.freed) }

// NoteFreed remembers an instance that has ended, because the next list of agents may still count it.
func (q *Queue) NoteFreed(e *cache.Entry, i *job.Instance) {
	q.Limiter.count(e, e.TaskOf(i), -1)
	for _, o := range occupantsOf(e, []*job.Instance{i}) {
		q.freed[i.Agent] = q.freed[i.Agent].Plus(o.need.Amounts)
	}
}

// FindOthers computes how much other frameworks use of each agent and of the quota. It counts the team's own usage from
// the team's instances, because the agent list can be several seconds old.
func (q *Queue) FindOthers() {
	for _, e := range q.cache.Jobs {
		for _, o := range Occupants(e) {
			q.freed[o.Agent] = q.freed[o.Agent].Plus(o.need.Amounts)
		}
	}
	for _, h := range q.fleet.Holders.ByID {
		q.NoteHolderFreed(h)
	}
	q.Pulls.AddUsage(q.freed)
	left := q.unused
	for _, own := range q.freed {
		left = left.Plus(own)
	}
	q.share = q.limit.Minus(q.limit.Minus(left))
	clear(q.others)
	for id, a := range q.fleet.Agents {
		q.others[id] = a.Total.Amounts.Minus(a.Free.Amounts).Minus(q.freed[id])
	}
	clear(q.freed)
	q.noteFirst()
}

// project returns the free resources on each agent and the unused quota, as if the team had only the given instances.
func (q *Queue) project(staying []occupant) ([]*placement.Site, *placement.Allowance) {
	sites, byID, quota := q.placers.Vacancies(), make(map[string]*placement.Site, len(q.fleet.Agents)), &placement.Allowance{Total: q.share}
	for _, s := range sites {
		s.Room, byID[s.Agent.ID] = fleet.Room{Amounts: s.Agent.Total.Amounts.Minus(q.others[s.Agent.ID]), Ports: s.Agent.Total.Ports}, s
	}
	for _, o := range staying {
		s := byID[o.Agent]
		if quota.Take(o.Agent, o.need); s == nil {
			continue
		}
		s.Room.Amounts = s.Room.Amounts.Minus(o.need.Amounts)
		s.Room.TakePart(o.GPU)
		for _, p := range o.need.Ports {
			if p.Static != 0 {
				s.Room.Taken = append(s.Room.Taken, p.Static)
			}
		}
	}
	q.Look(len(staying))
	return sites, quota
}

// Present returns the current room on each agent and the unused quota. The result is cached during a step, so don't modify it.
func (q *Queue) Present() ([]*placement.Site, *placement.Allowance) {
	if q.presentSites == nil {
		var all []occupant
		for _, e := range q.cache.Jobs {
			all = append(all, Occupants(e)...)
		}
		q.presentSites, q.presentQuota = q.project(all)
	}
	return q.presentSites, q.presentQuota
}
