package placement

import (
	"cmp"
	"fmt"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// residences says where the indexes of a job with persistent volumes can run.
type residences struct {
	volumes int
	// homes has the indexes that must return to their reservation, and sites where those are.
	homes map[int]job.Home
	sites map[fleet.Pool]*Site
	// busy has an instance that hasn't ended, by index.
	busy  map[int]*job.Instance
	rules []fleet.Rule
}

// residencesOf returns nil for a job without persistent volumes. It adds the homes that have no peer to the counts by agent: their
// instances will be back.
func (ps *Placers) residencesOf(s *job.Spec, sites []*Site, peers, present []*job.Instance, byAgent *tally) *residences {
	if !s.Task.Resident() {
		return nil
	}
	r := &residences{len(s.Task.Persistent), map[int]job.Home{}, map[fleet.Pool]*Site{}, map[int]*job.Instance{}, ps.fleet.RulesOf(s)}
	for _, i := range job.Without(present, nil) {
		r.busy[i.Index] = i
	}
	for _, at := range sites {
		for p := range at.Stock {
			if r.sites[p] == nil || at.Stock[p].Free.Volumes > 0 { // an agent can have several offers
				r.sites[p] = at
			}
		}
	}
	running, homes := job.IndexesOf(peers), ps.volumes.Residences(s.Name)
	ps.Look(len(homes))
	for index, h := range homes {
		a := ps.fleet.AgentAt(h)
		// The scheduler may have died before it sent the launch.
		if h.Reservation == "" || !h.Used && a != nil && !a.Closed && a.Pools[fleet.ReservationOf(h)].Total.Volumes == 0 {
			continue
		}
		if r.homes[index] = h; a != nil && !running[index] {
			*byAgent.of(a.ID)++
		}
	}
	return r
}

// atHome returns where an index has to run, or why it can't. Both are empty if it can go anywhere.
func (p *Placer) atHome(index int) (_ *Candidate, why string) {
	r := p.residences
	if r == nil {
		return nil, ""
	}
	h, homed := r.homes[index]
	switch i := r.busy[index]; {
	case i != nil && job.OutOfTouch(i):
		return nil, volume.WaitingFor(i)
	case i != nil:
		return nil, fmt.Sprintf("waiting for %s to end, because it has persistent volumes", i.ID)
	case !homed:
		return nil, ""
	}
	own, s := fleet.ReservationOf(h), r.sites[fleet.ReservationOf(h)]
	switch {
	case s == nil:
		why = "that is away, or no longer has them"
	case s.Agent.Closed || s.Agent.Draining:
		why = "that is " + closed
	case s.Agent.Refusal != "":
		why = refusing + s.Agent.Refusal
	case s.roomIn(own).Volumes < r.volumes:
		why = "where they aren't free"
	default:
		at, rest := s.candidateIn(p.pools, p.need), p.need.Beyond(s.roomIn(own))
		at.Reservation, at.Need = h.Reservation, rest
		if why = fleet.Mismatch(r.rules, s.Agent); why == "" && (at.Room.Lacks(rest) != "" || len(s.Launches) >= maxLaunches || s.Ports >= maxLaunchedPorts) {
			why = "without " + cmp.Or(at.Room.Lacks(rest), "an offer") + " free"
		}
		if why == "" {
			return at, ""
		}
	}
	return nil, fmt.Sprintf("instance %d needs its persistent volumes on %.200s, an agent %.200s; to delete that data and start elsewhere, "+
		"kill the task %s with wipe=true", index, h.Host, why, h.Task)
}
