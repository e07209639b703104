package fleet

import (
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

// Stock is the room in a Pool.
type Stock struct{ Total, Free Room }

// ReservationOf returns the pool of a home with persistent volumes.
func ReservationOf(h job.Home) Pool { return Pool{Role: h.Role, Reservation: h.Reservation} }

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
