package store

import "github.com/hashicorp/raft"

// Status is a scheduler's local view of its Raft group.
type Status struct {
	// HasLeader is set if there is a leader and this scheduler has caught up. Leads is set if, in addition, this scheduler is the leader.
	HasLeader, Leads bool
	// Applied is the index of the last entry of the log that has been applied.
	Term, Applied uint64
	Voters        int
}

// Status returns this scheduler's status. It doesn't block, even without a leader.
func (s *Store) Status() Status {
	api, self := s.Leader()
	status := Status{HasLeader: api != "" && s.CaughtUp(), Term: s.raft.CurrentTerm(), Applied: s.raft.AppliedIndex()}
	status.Leads = status.HasLeader && self
	for _, m := range s.servers() {
		if m.Suffrage == raft.Voter {
			status.Voters++
		}
	}
	return status
}
