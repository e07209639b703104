package placement

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Demand describes a job's missing instances.
type Demand struct {
	Version *job.Version
	Indexes []int
	// Peers are the instances that count for constraints and spread.
	Peers []*job.Instance
	// Present lists the instances, other than Peers, that count toward max_per in a simulation.
	Present []*job.Instance
	// Suspects ranks the agents where the job has just failed; see package queue. Agents ranked above Tolerated are skipped.
	Suspects  map[string]int
	Tolerated int
	// PerMachine, if not 0, limits the job's instances per machine, to spread out their data. An index that's tied to a machine is exempt.
	PerMachine int
	// Awaited, if not nil, is the agent whose offer the instances are waiting for. Offers that are a worse fit are skipped.
	Awaited *Awaited
	// Returns maps an index to the agent that it should go back to, because one of its ports has the keep setting.
	Returns map[int]Return
	// Pulled has the agents that have pulled images for these instances.
	Pulled map[string]bool
	// Admissibility says what a gang is waiting for. Other jobs don't use it.
	Admissibility admissibility
}

type admissibility int

// A gang either waits for resources to become free (lacksRoom), waits only for offers (LacksOffers), or can never start (Inadmissible).
const (
	lacksRoom admissibility = iota
	LacksOffers
	Inadmissible
)

// Acceptable drops the offers from agents where the job has just failed, unless their rank in Suspects is at most Tolerated.
func (d *Demand) Acceptable(offers []*Site) []*Site { return d.Ranked(offers, d.Tolerated) }

// Ranked drops the sites on agents where the job has just failed, unless their rank in Suspects is within the given limit.
func (d *Demand) Ranked(sites []*Site, most int) []*Site {
	if len(d.Suspects) == 0 {
		return sites
	}
	return slices.DeleteFunc(slices.Clone(sites), func(s *Site) bool { return d.Suspects[s.Agent.ID] > most })
}

// maxLaunches limits the tasks per offer, so that even tasks of the maximum size fit into one call to the master.
const maxLaunches = 50

// maxLaunchedPorts limits the total number of ports launched on one offer, because each port makes its task's message larger.
const maxLaunchedPorts = 2000

// Answer is the reply to an offer. The offer is accepted if there is something to launch or release, and declined otherwise.
type Answer struct {
	// Offer is the ordinary offer, and LoanOffer the borrowed one. One of them can be empty.
	Offer, LoanOffer string
	Launches         []Launch
	// Release lists the reservations to release, along with their volumes.
	Release []fleet.Pool
	// Again asks the master to repeat a declined offer immediately.
	Again bool
}

// Launch describes a new instance to start on an offer.
type Launch struct {
	Instance job.Instance
	Version  *job.Version
	// Size estimates how many bytes the task's copy of Version takes.
	Size int
	// Pool supplies the instance's resources, except for any that come from the instance's own reservation.
	Pool fleet.Pool
	// Peers has all instances of a gang, by index.
	Peers []job.Instance
	// HasPort53 is set if the agent's resources include port 53 (DNS).
	HasPort53 bool
	// VolumeIDs maps each local volume that must already exist on the agent to its ID, or to "" if the ID is unknown.
	VolumeIDs map[string]string
}

// Site is the resources available on one agent, with the launches placed there so far.
type Site struct {
	Answer

	Agent *fleet.Agent
	Room  fleet.Room
	Loan  Loan
	// Ports is the number of ports that the launches use.
	Ports int
	// Stock has each resource pool except the default one (the zero Pool), which is in Room. rooms lazily tracks what's left in each pool.
	Stock map[fleet.Pool]fleet.Stock
	rooms map[fleet.Pool]*fleet.Room
}

// Vacancies returns a site for each agent, as if all of the agent's free resources were offered.
func (ps *Placers) Vacancies() (sites []*Site) {
	shared := ps.fleet.Holders.SharedGPUs()
	for _, a := range step.Sorted(ps.fleet.Agents) {
		s := &Site{Agent: a, Room: a.Free, Stock: a.Pools}
		s.Room.Shared, sites = shared[a.ID], append(sites, s)
	}
	return sites
}

// Adopt adds a launch that was placed before the agent's offer arrived. It returns false if the launch doesn't fit.
func (s *Site) Adopt(l Launch) bool {
	n := fleet.NeedOf(&l.Version.Spec.Task)
	n.Ports = nil
	for _, number := range l.Instance.PortNumbers() {
		n.Ports = append(n.Ports, job.Port{Static: number})
	}
	if s.Room.Lacks(n) != "" {
		return false
	}
	l.Instance.Borrowed = s.Borrow(n)
	s.Room.Take(n, l.Instance.ID)
	s.Launches = append(s.Launches, l)
	return true
}

func (s *Site) roomIn(p fleet.Pool) *fleet.Room {
	if p == (fleet.Pool{}) {
		return &s.Room
	}
	if s.rooms == nil {
		s.rooms = map[fleet.Pool]*fleet.Room{}
	}
	if s.rooms[p] == nil {
		s.rooms[p] = new(s.Stock[p].Free)
	}
	return s.rooms[p]
}

// Fork returns a copy of the site. Taking resources from the copy doesn't affect the original.
func (s *Site) Fork() *Site {
	other := new(*s)
	other.rooms = nil
	for p, r := range s.rooms {
		*other.roomIn(p) = *r
	}
	return other
}

// candidateIn returns s as a placement candidate for n. It picks the first resource pool that has room for n, or pools[0] if
// none does. Pools overlap, so all launches on an offer must use the same pool.
func (s *Site) candidateIn(pools []fleet.Pool, n *fleet.Need) *Candidate {
	open := func(p fleet.Pool) bool { return len(s.Launches) == 0 || s.Launches[0].Pool == p }
	at := &Candidate{Site: s, Pool: pools[0], Room: &fleet.Room{}, Need: n}
	if len(pools) > 1 {
		at.Pool = pools[max(0, slices.IndexFunc(pools, func(p fleet.Pool) bool { return open(p) && s.roomIn(p).Lacks(n) == "" }))]
	}
	if open(at.Pool) {
		at.Room = s.roomIn(at.Pool)
	}
	at.total = totalIn(s.Agent, at.Pool)
	return at
}

func totalIn(a *fleet.Agent, p fleet.Pool) *fleet.Room {
	if p == (fleet.Pool{}) {
		return &a.Total
	}
	return new(a.Pools[p].Total)
}

// GiveBack adds the instances' resources back to their sites, as if the instances had ended.
func GiveBack(sites []*Site, j *job.Job, instances []*job.Instance) {
	byAgent := map[string]*Site{}
	for _, at := range sites {
		byAgent[at.Agent.ID] = at
	}
	for _, i := range instances {
		at, s := byAgent[i.Agent], &j.VersionOf(i).Spec
		if at == nil {
			continue
		}
		n := fleet.NeedOf(&s.Task)
		if i.Reservation != "" {
			reserved := fleet.Pool{Role: s.ReserveIn, Reservation: i.Reservation}
			own := at.roomIn(reserved)
			*own = at.Stock[reserved].Total
			n = n.Beyond(own)
		}
		for _, p := range fleet.PoolsOf(s) {
			at.roomIn(p).PutBack(i, n)
		}
	}
}
