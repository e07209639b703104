package core

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Each index of a job with persistent volumes has a reservation, which its first launch makes. The reservation's ID is stored as a home
// before that, so the cluster never has one that the store doesn't know. A reservation that is no longer needed becomes a home of the job
// released, until its agent no longer lists it. Nothing else is ever destroyed, so restoring a backup deletes no data.
const (
	// residence is the name of the volume under which Core.homes has reservations.
	residence = ""
	released  = ""
)

func (c *Core) residenceOf(name string, index int) job.Home {
	if homes := c.homes[residence][name]; index < len(homes) {
		return homes[index]
	}
	return job.Home{}
}

// reside gives a new instance its reservation. If that is empty, the instance makes one.
func (c *Core) reside(i *job.Instance, s *job.Spec, reservation string) {
	if reservation == "" {
		c.release(i.Job, i.Index)
	}
	h := i.Home()
	i.Reservation = cmp.Or(reservation, i.ID)
	h.Reservation, h.Role, h.Task, h.Used = i.Reservation, s.ReserveIn, i.ID, c.residenceOf(i.Job, i.Index).Used
	c.setHome(i.Job, residence, i.Index, h)
}

// noteUsed stores that an instance has run.
func (c *Core) noteUsed(i *job.Instance) {
	if h := c.residenceOf(i.Job, i.Index); i.Reservation != "" && h.Reservation == i.Reservation {
		h.Used = true
		c.setHome(i.Job, residence, i.Index, h)
	}
}

// release gives up the reservation of an index, if it has one.
func (c *Core) release(name string, index int) {
	if h := c.residenceOf(name, index); h.Reservation != "" {
		c.setHome(name, residence, index, job.Home{})
		c.setHome(released, residence, len(c.homes[residence][released]), h)
	}
}

func (c *Core) releaseAll(name string) {
	for index := range len(c.homes[residence][name]) {
		c.release(name, index)
	}
}

// wipe ends an instance, and releases its reservation. It doesn't wait for an unreachable one, whose replacement gets other volumes.
func (c *Core) wipe(id string) {
	e := c.jobs[strings.ReplaceAll(id[:max(0, strings.LastIndex(id, "."))], "_", "/")]
	if e == nil {
		return
	}
	reservation, homes := "", c.homes[residence][e.Name]
	if i := c.instances[id]; i != nil {
		reservation = i.Reservation
	}
	index := slices.IndexFunc(homes, func(h job.Home) bool { return h.Task == id || reservation != "" && h.Reservation == reservation })
	if index >= 0 {
		reservation = homes[index].Reservation
		c.release(e.Name, index)
	}
	for _, i := range e.instances {
		switch {
		case reservation == "" || i.Reservation != reservation || !i.Phase.Active():
		case unreachable(i):
			c.edit(i)
			i.Dismissed, i.Message = true, "wiped"
			c.end(i, job.Lost)
		case live(i):
			c.dismissNow(i, "wiped")
		}
	}
	e.revived = false
	c.touch(e)
}

// watchReleased finds the released reservations that are free to be destroyed, and forgets those that are gone. A list of agents can be
// older than a reservation, so it must be missing for a while.
func (c *Core) watchReleased() {
	before, missing := c.doomed, c.missing
	if c.doomed, c.missing, c.wantsDoomed = nil, nil, false; len(c.homes[residence][released]) == 0 {
		return
	}
	c.doomed, c.missing = map[Pool]bool{}, map[string]time.Time{}
	listed, used := map[Pool]Stock{}, map[string]bool{}
	for _, a := range c.agents {
		for p, stock := range a.Pools {
			listed[p] = stock
		}
	}
	for _, i := range c.instances {
		used[i.Reservation] = true
	}
	for n, h := range slices.Clone(c.homes[residence][released]) {
		id, pool, a := h.Reservation, reservationOf(h), c.machines[c.locate(h)]
		switch stock, found := listed[pool]; {
		case id == "" || used[id]:
		case found:
			c.doomed[pool] = stock.Free.amounts != Room{}.amounts
			c.wantsDoomed = c.wantsDoomed || c.doomed[pool]
			c.out.Revive = c.out.Revive || c.doomed[pool] && !before[pool]
		case a == nil || a.Closed:
		case c.now.Sub(cmp.Or(missing[id], c.now)) >= patience:
			c.setHome(released, residence, n, job.Home{})
		default:
			c.missing[id] = cmp.Or(missing[id], c.now)
		}
	}
}

// doomedIn returns the reservations in an offer that are to be destroyed.
func (c *Core) doomedIn(s *site) (pools []Pool) {
	for p := range s.stock {
		if c.doomed[p] {
			pools = append(pools, p)
		}
	}
	slices.SortFunc(pools, func(a, b Pool) int { return cmp.Compare(a.Reservation, b.Reservation) })
	return pools
}

// prepareResident chooses the role of a version's reservations.
func (c *Core) prepareResident(s *job.Spec) {
	if s.ReserveIn = ""; s.Task.Resident() {
		s.ReserveIn = c.ReserveIn
		if e := c.jobs[s.Name]; e != nil && !e.Purge {
			s.ReserveIn = e.spec().ReserveIn
		}
	}
}

// checkResident refuses a version that couldn't use the job's reservations.
func (c *Core) checkResident(s *job.Spec) error {
	if s.Task.Resident() && c.homesSize > maxHomes && c.homes[residence][s.Name] == nil {
		return fmt.Errorf("%w: the list of the team's volumes has more than %d MiB", job.ErrConflict, maxHomes>>20)
	}
	if e := c.jobs[s.Name]; e != nil {
		return e.CheckPersistent(s)
	}
	return nil
}

// residences says where the indexes of a job with persistent volumes can run.
type residences struct {
	volumes int
	// homes has the indexes that must return to their reservation, and sites where those are.
	homes map[int]job.Home
	sites map[Pool]*site
	// busy has an instance that hasn't ended, by index.
	busy  map[int]*job.Instance
	rules []rule
}

// residencesOf returns nil for a job without persistent volumes. It adds the homes that have no peer to the counts by agent: their
// instances will be back.
func (c *Core) residencesOf(s *job.Spec, sites []*site, peers, present []*job.Instance, byAgent *tally) *residences {
	if !s.Task.Resident() {
		return nil
	}
	r := &residences{len(s.Task.Persistent), map[int]job.Home{}, map[Pool]*site{}, map[int]*job.Instance{}, c.rulesOf(s)}
	for _, i := range without(present, nil) {
		r.busy[i.Index] = i
	}
	for _, at := range sites {
		for p := range at.stock {
			if r.sites[p] == nil || at.stock[p].Free.volumes > 0 { // an agent can have several offers
				r.sites[p] = at
			}
		}
	}
	running, homes := indexesOf(peers), c.homes[residence][s.Name]
	c.budget -= len(homes) / looksPerChange
	for index, h := range homes {
		a := c.machines[c.locate(h)]
		// The scheduler may have died before it sent the launch.
		if h.Reservation == "" || !h.Used && a != nil && !a.Closed && a.Pools[reservationOf(h)].Total.volumes == 0 {
			continue
		}
		if r.homes[index] = h; a != nil && !running[index] {
			*byAgent.of(a.ID)++
		}
	}
	return r
}

// atHome returns where an index has to run, or why it can't. Both are empty if it can go anywhere.
func (p *placer) atHome(index int) (_ *candidate, why string) {
	r := p.residences
	if r == nil {
		return nil, ""
	}
	h, homed := r.homes[index]
	switch i := r.busy[index]; {
	case i != nil && unreachable(i):
		return nil, waitingFor(i)
	case i != nil:
		return nil, fmt.Sprintf("waiting for %s to end, because it has persistent volumes", i.ID)
	case !homed:
		return nil, ""
	}
	own, s := reservationOf(h), r.sites[reservationOf(h)]
	switch {
	case s == nil:
		why = "that is away, or no longer has them"
	case s.agent.Closed || s.agent.Draining:
		why = "that is " + closed
	case s.agent.Refusal != "":
		why = refusing + s.agent.Refusal
	case s.roomIn(own).volumes < r.volumes:
		why = "where they aren't free"
	default:
		at, rest := s.candidateIn(p.pools, p.need), p.need.beyond(s.roomIn(own))
		at.reservation, at.need = h.Reservation, rest
		if why = mismatch(r.rules, s.agent); why == "" && (at.room.lacks(rest) != "" || len(s.Launches) >= maxLaunches || s.ports >= maxLaunchedPorts) {
			why = "without " + cmp.Or(at.room.lacks(rest), "an offer") + " free"
		}
		if why == "" {
			return at, ""
		}
	}
	return nil, fmt.Sprintf("instance %d needs its persistent volumes on %.200s, an agent %.200s; to delete that data and start elsewhere, "+
		"kill the task %s with wipe=true", index, h.Host, why, h.Task)
}

// beyond returns what is needed besides a reservation.
func (n *need) beyond(reserved *Room) *need {
	rest := *n
	for i, amount := range reserved.amounts {
		rest.amounts[i] -= min(amount, rest.amounts[i])
	}
	return &rest
}
