package raftstore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/internal/cluster/raftfix"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// unfitTimeouts is for how many election timeouts a leader can have problems before it hands over.
const unfitTimeouts = 10

// elected reports whether Raft considers this master the leader of a term.
func (s *Store) elected(term uint64) bool {
	return s.raft.State() == raft.Leader && s.raft.CurrentTerm() == term
}

// Leads reports whether this master is the leader of an epoch, and a majority has confirmed that within the lease. After
// the process was frozen, it returns false at once, while Raft takes a moment to notice.
func (s *Store) Leads(epoch uint64) bool {
	reachable, all := s.following(epoch)
	return s.elected(epoch) && reachable >= majority(all)
}

// lease is how long a leader can count on a follower that has accepted one of its requests.
func (s *Store) lease() time.Duration { return s.opts.ElectionTimeout * 2 / 3 }

// LastContact returns when this master last heard from a leader, or voted for one. It is zero if that has never happened.
func (s *Store) LastContact() time.Time { return s.raft.LastContact() }

// released reports whether no leader can count on this master.
func (s *Store) released() bool {
	return s.raft.State() != raft.Leader && time.Since(s.raft.LastContact()) >= s.lease()
}

// leaseIsOver reports whether a majority is released. A refused connection proves nothing: a firewall may hide a working leader.
func (s *Store) leaseIsOver() bool {
	ctx, cancel := context.WithTimeout(s.ctx, s.lease())
	defer cancel()
	servers, reports := s.survey(ctx)
	released := 0
	for i, r := range reports {
		if r.Released && servers[i].Suffrage == raft.Voter {
			released++
		}
	}
	return released >= majority(len(voters(servers)))
}

// following counts the voters that follow this master in a term, including itself, and all voters.
func (s *Store) following(term uint64) (reachable, all int) {
	for _, m := range s.servers() {
		if m.Suffrage == raft.Voter {
			all++
			if string(m.ID) == s.id || s.net.follows(m.ID, term) {
				reachable++
			}
		}
	}
	return reachable, all
}

// Confirm waits until Leads returns true. It returns false if the epoch is over, or ctx ends first.
func (s *Store) Confirm(ctx context.Context, epoch uint64) bool {
	for !s.Leads(epoch) {
		if !s.elected(epoch) || backoff.Sleep(ctx, 5*time.Millisecond) != nil {
			return false
		}
	}
	return true
}

// handOver asks a master without problems to take over, and reports whether there was one.
func (s *Store) handOver(members []Member) bool {
	for _, m := range members {
		if m.ID != s.id && m.Role == Follower && len(m.Problems) == 0 &&
			s.net.CallElection(raft.ServerID(m.ID), raftfix.Address(m.ID, m.Raft)) == nil {
			return true
		}
	}
	return false
}

// HandOver asks another master to take over if this one leads, and waits until one has, or ctx ends.
func (s *Store) HandOver(ctx context.Context) {
	if s.raft.State() != raft.Leader || !s.handOver(s.Members(ctx)) {
		return
	}
	for backoff.Sleep(ctx, 20*time.Millisecond) == nil {
		if _, leader := s.raft.LeaderWithID(); leader != "" && string(leader) != s.id {
			return
		}
	}
}

// watchLeader starts an election early if the leader's process seems to have ended: its lease is over, and its machine
// refuses connections. So the election timeout can be long enough for a busy leader.
func (s *Store) watchLeader() {
	timeout := s.opts.ElectionTimeout
	for backoff.Sleep(s.ctx, timeout/20) == nil {
		address, leader := s.raft.LeaderWithID()
		heard := s.raft.LastContact()
		if leader == "" || s.raft.State() != raft.Follower || !s.released() {
			continue
		}
		if _, err := s.ask(s.ctx, raftfix.HostPort(address)); !errors.Is(err, syscall.ECONNREFUSED) || !s.leaseIsOver() {
			continue
		}
		// Followers take turns, so that they don't split the votes. Giving a vote counts as contact. Agents try the
		// masters in the same order.
		rest := slices.DeleteFunc(voters(s.servers()), func(m raft.Server) bool { return m.ID == leader })
		turn := slices.IndexFunc(rest, func(m raft.Server) bool { return string(m.ID) == s.id })
		if turn >= 0 && backoff.Sleep(s.ctx, time.Duration(turn)*timeout/3) == nil && s.raft.State() == raft.Follower && s.raft.LastContact().Equal(heard) {
			s.net.Deliver(raft.RPC{Command: raftfix.ElectionRequest(), RespChan: make(chan raft.RPCResponse, 1)})
		}
	}
}

// watchSelf stops a master that must not be a member, and makes a leader hand over if it can't do its job.
func (s *Store) watchSelf() {
	for unfit := 0; backoff.Sleep(s.ctx, s.opts.ElectionTimeout) == nil; {
		if err := s.fsm.problem(); err != nil {
			s.db.fail(err)
		}
		_, leader := s.raft.LeaderWithID()
		if leader == "" {
			s.checkTwin()
		}
		problems := s.opts.Problems()
		if !s.Leads(s.raft.CurrentTerm()) {
			problems = append(problems, "the other masters answer too slowly")
		}
		if unfit++; string(leader) != s.id || len(problems) == 0 {
			unfit = 0
		}
		if unfit == unfitTimeouts {
			if unfit = 0; s.handOver(s.Members(s.ctx)) {
				s.log.Warn("handing over to another master", "problems", strings.Join(problems, "; "))
			}
		}
	}
}

// checkTwin stops this master if its address leads to another process with its ID. Both would vote as one member.
func (s *Store) checkTwin() {
	if other, err := s.ask(s.ctx, s.opts.Address); err == nil && other.ID == s.id && other.Process != s.process {
		s.db.fail(fmt.Errorf("another master with the same ID runs at %s, so %s is a copy: "+
			"give this master its own raft_advertise and an empty data_dir", s.opts.Address, s.dir))
	}
}

// recordMembers brings the registry's entries of the other masters up to date. Errors don't matter: each leader stores its own.
func (s *Store) recordMembers(epoch uint64, recorded map[string]registry.Member) {
	servers, reports := s.survey(s.ctx)
	for i, r := range reports {
		if r.err == nil && recorded[r.ID] != r.Member {
			_, _ = s.apply(epoch, registry.PutMember{ID: r.ID, Member: r.Member})()
		}
		delete(recorded, string(servers[i].ID))
	}
	if len(recorded) > 0 {
		_, _ = s.apply(epoch, registry.Prune{Members: slices.Sorted(maps.Keys(recorded))})()
	}
}
