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
	// Present has instances that count for max_per in a trial, besides the peers.
	Present []*job.Instance
	// Suspects ranks the agents where the job has just failed; see package queue. Offers of those above Tolerated are passed over.
	Suspects  map[string]int
	Tolerated int
	// PerMachine, unless 0, skips the machines that already have this many members. It doesn't apply to an index with a home.
	PerMachine int
	// Returns has the indexes with kept ports that should go back to an agent.
	Returns map[int]Return
	// Prospect is only for gangs.
	Prospect prospect
}

// prospect is what a gang waits for.
type prospect int

// A gang waits for room, only for offers, or for something that will never happen.
const (
	lacksRoom prospect = iota
	LacksOffers
	Hopeless
)

// Acceptable returns the offers whose agents aren't too suspect for a demand.
func (d *Demand) Acceptable(offers []*Site) []*Site { return d.Ranked(offers, d.Tolerated) }

// Ranked returns the sites whose agents' rank in Suspects is no higher than most.
func (d *Demand) Ranked(sites []*Site, most int) []*Site {
	if len(d.Suspects) == 0 {
		return sites
	}
	return slices.DeleteFunc(slices.Clone(sites), func(s *Site) bool { return d.Suspects[s.Agent.ID] > most })
}

// maxLaunches is how many tasks go into one offer. That many of the largest tasks fit into a call.
const maxLaunches = 50

// maxLaunchedPorts closes an offer earlier if the tasks have many ports. Each port takes room in several parts of a task.
const maxLaunchedPorts = 2000

// Answer accepts an offer, or declines it if it has nothing to launch or release.
type Answer struct {
	// Offer is the ordinary offer, and LoanOffer the borrowed one. One of them can be empty.
	Offer, LoanOffer string
	Launches         []Launch
	// Release has reservations to give back, with their volumes.
	Release []fleet.Pool
	// Again asks for a declined offer to be repeated at once.
	Again bool
}

// Launch is a new instance.
type Launch struct {
	Instance job.Instance
	Version  *job.Version
	// Size is about how many bytes the task's copy of the version takes.
	Size int
	// Pool is where the resources come from, except for those that the instance has reserved.
	Pool fleet.Pool
	// Peers has all instances of a gang, by index.
	Peers []job.Instance
	// HasPort53 is the agent's fleet.Agent.HasPort53.
	HasPort53 bool
	// VolumeIDs has the local volumes that the agent must not create, with their IDs where those are known.
	VolumeIDs map[string]string
}

// Site is room on an agent.
type Site struct {
	Answer

	Agent *fleet.Agent
	Room  fleet.Room
	Loan  Loan
	// Ports is the number of ports that the launches use.
	Ports int
	// Stock has the other pools. rooms has what is left of each pool that has been looked at.
	Stock map[fleet.Pool]fleet.Stock
	rooms map[fleet.Pool]*fleet.Room
}

// Vacancies returns what is free on each agent, as if it were offered.
func (ps *Placers) Vacancies() (sites []*Site) {
	for _, a := range step.Sorted(ps.fleet.Agents) {
		sites = append(sites, &Site{Agent: a, Room: a.Free, Stock: a.Pools})
	}
	return sites
}

// Adopt adds a launch that was placed before the agent was offered. It returns false if there is no room for it.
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

// roomIn returns the room that is left in a pool.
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

// Fork returns a copy whose rooms can change without affecting the original.
func (s *Site) Fork() *Site {
	other := new(*s)
	other.rooms = nil
	for p, r := range s.rooms {
		*other.roomIn(p) = *r
	}
	return other
}

// candidateIn returns a site as a candidate in the first pool that has room, or else in pools[0]. Pools overlap, so all
// launches on an offer must use the same pool.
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

// GiveBack adds the room of some instances to their sites.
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
