package core

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Pool is a part of an agent's resources. Pools can overlap. The zero Pool is what the team's role can use, which is Agent.Total.
type Pool struct {
	// Role is the one that the resources are offered to.
	Role string
	// Reserved limits the pool to what is reserved for Role, and Unreserved to what isn't reserved.
	Reserved, Unreserved bool
	// Reservation is the ID of a reservation for Role with persistent volumes. No other pool has its resources. The ID alone doesn't say
	// whose they are: it's in a label, which a team with another role can copy.
	Reservation string
}

// reservationOf returns the pool of a home with persistent volumes.
func reservationOf(h job.Home) Pool { return Pool{Role: h.Role, Reservation: h.Reservation} }

// Stock is the room in a Pool.
type Stock struct{ Total, Free Room }

// PoolsOf returns the pools of a job. Each instance takes its resources from one of them.
func PoolsOf(s *job.Spec) (pools []Pool) {
	if s.Task.Resident() {
		return []Pool{{Role: s.ReserveIn, Unreserved: true}}
	}
	only := s.OnlyRoles() != nil
	if !only {
		pools = []Pool{{}}
	}
	for _, role := range s.Roles {
		if role != resource.DefaultRole {
			pools = append(pools, Pool{Role: role, Reserved: only})
		}
	}
	return pools
}

// roomIn returns the room that is left in a pool.
func (s *site) roomIn(p Pool) *Room {
	if p == (Pool{}) {
		return &s.room
	}
	if s.rooms == nil {
		s.rooms = map[Pool]*Room{}
	}
	if s.rooms[p] == nil {
		s.rooms[p] = new(s.stock[p].Free)
	}
	return s.rooms[p]
}

// fork returns a copy whose rooms change separately.
func (s *site) fork() *site {
	other := new(*s)
	other.rooms = nil
	for p, r := range s.rooms {
		*other.roomIn(p) = *r
	}
	return other
}

// candidateIn returns a site as a candidate, in the first pool that has room, or else in the first. Because pools overlap, all launches
// on an offer come from the same one.
func (s *site) candidateIn(pools []Pool, n *need) *candidate {
	open := func(p Pool) bool { return len(s.Launches) == 0 || s.Launches[0].Pool == p }
	at := &candidate{site: s, pool: pools[0], room: &Room{}, total: &s.agent.Total, need: n}
	if len(pools) > 1 {
		at.pool = pools[max(0, slices.IndexFunc(pools, func(p Pool) bool { return open(p) && s.roomIn(p).lacks(n) == "" }))]
	}
	if open(at.pool) {
		at.room = s.roomIn(at.pool)
	}
	if at.pool != (Pool{}) {
		at.total = new(s.agent.Pools[at.pool].Total)
	}
	return at
}

// OtherPools returns the pools of some jobs, without the zero Pool.
func OtherPools(specs []*job.Spec) (pools []Pool) {
	seen := map[Pool]bool{{}: true}
	for _, s := range specs {
		if len(s.Roles) == 0 && !s.Task.Resident() {
			continue
		}
		for _, p := range PoolsOf(s) {
			if !seen[p] {
				pools, seen[p] = append(pools, p), true
			}
		}
	}
	return pools
}

// WantedPools returns the pools that offers must describe, without the zero Pool.
func (c *Core) WantedPools() []Pool {
	var specs []*job.Spec
	for _, e := range c.jobs {
		if e.queued || e.wanting() {
			specs = append(specs, e.spec())
		}
	}
	return OtherPools(specs)
}
