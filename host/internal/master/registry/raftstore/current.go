package raftstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/raftfix"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

// DocumentsCheck returns a function that fails unless this master has a leader, and its replica has caught up with that leader's.
// The function asks the leader only after this master has been without one. It isn't safe for concurrent use.
func (s *Store) DocumentsCheck() func(context.Context) error {
	var caughtUp uint64 // the term in which it has, or 0
	return func(ctx context.Context) error {
		term := s.raft.CurrentTerm()
		address, leader := s.raft.LeaderWithID()
		switch {
		case s.Leads(term) && s.epoch.Load() == term:
			return nil
		case leader == "" || string(leader) == s.id || time.Since(s.LastContact()) > s.opts.ElectionTimeout:
			caughtUp = 0
			return replica.ErrNoLeader
		case caughtUp == term:
			return nil
		}
		status, err := s.ask(ctx, raftfix.HostPort(address))
		if err != nil {
			return fmt.Errorf("ask the leading master: %w", err)
		}
		if s.fsm.documentVersion() < max(status.Documents, s.leastVersion()) {
			return errors.New("it's still copying the registry")
		}
		caughtUp = term
		return s.share()
	}
}
