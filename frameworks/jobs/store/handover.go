package store

import (
	"context"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
)

// HandOver asks another voter to become the leader, and returns that voter's address. The callback says which voters qualify.
// The result is "" if none does, or if this scheduler isn't the leader. The chosen voter can still lose the election.
func (s *Store) HandOver(ctx context.Context, fit func(group.About) bool) (address string) {
	if s.transport == nil || s.raft.State() != raft.Leader {
		return ""
	}
	others := slices.DeleteFunc(slices.Clone(s.options.peers()), func(address string) bool { return address == s.options.Address })
	for _, p := range s.survey(ctx, others) {
		m, known := s.member(p.ID)
		if known && m.Suffrage == raft.Voter && s.problem(p) == "" && fit(p.About) && s.transport.CallElection(m.ID, m.Address) == nil {
			return p.address
		}
	}
	return ""
}
