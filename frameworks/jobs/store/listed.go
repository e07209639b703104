package store

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mezzo-cluster/mezzo/internal/cluster/raftfix"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// lastMemberWait is how long the last listed scheduler waits for a removed peer to answer, before it fails with ErrLastMember.
const lastMemberWait = 5 * time.Second

// ErrLastMember means that the group's only other member was removed from the List and doesn't answer. Raft can't
// remove that member without a majority. The caller should close the store, call Recover, and reopen the store. That's
// safe, because in a group of two, both members have every committed change.
var ErrLastMember = errors.New("the only other scheduler has left, and doesn't answer")

// List is the shared list of schedulers.
type List struct {
	// Peers has the schedulers' Raft addresses.
	Peers []string
	// Current is set while the masters confirm that the list is up to date. A stale list may lack newer schedulers, so
	// it's never used to remove members.
	Current bool
}

// followList keeps the Raft membership in sync with the shared list.
func (s *Store) followList(ctx context.Context) {
	o := s.options
	if len(s.servers()) == 0 && !s.isFounder() {
		o.Log.Info("waiting to be added by the other schedulers; if there are none, restore a backup, or create the founder file to start without jobs",
			"founder_file", s.founderFile())
	}
	for settled := time.Now(); backoff.Sleep(ctx, 250*time.Millisecond) == nil; {
		var err error
		switch s.CaughtUp(); {
		case len(s.servers()) == 0:
			err = s.foundIfFirst(ctx, o.List())
		case s.isFounder():
			err = os.Remove(s.founderFile())
		case s.raft.State() == raft.Leader:
			err = s.adjustToList(ctx, o.List())
		}
		if err != nil && ctx.Err() == nil {
			o.Log.Warn("cannot change the members", "error", err)
		}
		if !s.isLastMember(ctx, o.List()) {
			settled = time.Now()
		} else if time.Since(settled) > lastMemberWait {
			close(s.abandoned)
			return
		}
	}
}

func (s *Store) founderFile() string { return filepath.Join(s.options.Dir, team.FounderFile) }

func (s *Store) isFounder() bool {
	_, err := os.Lstat(s.founderFile())
	return !errors.Is(err, fs.ErrNotExist)
}

// foundIfFirst bootstraps the Raft group if this scheduler has team.FounderFile and every listed scheduler reports that it has no group.
func (s *Store) foundIfFirst(ctx context.Context, list List) error {
	if !s.isFounder() || !list.Current || !slices.Contains(list.Peers, s.options.Address) || s.mayHaveGroup(ctx, list.Peers) {
		return nil
	}
	return s.found()
}

// adjustToList adds the listed schedulers that answer. It also removes at most one member that is unlisted or has lost
// its data. That member can be this scheduler, if it's unlisted.
func (s *Store) adjustToList(ctx context.Context, list List) error {
	if s.isAlone(list.Peers) {
		return nil
	}
	applied := s.raft.AppliedIndex()
	peers := s.survey(ctx, s.withMembers(list.Peers))
	if err := s.admitAll(ctx, peers[:len(list.Peers)], applied); err != nil {
		return err
	}
	for _, m := range s.servers() {
		address := raftfix.HostPort(m.Address)
		replaced := slices.ContainsFunc(peers, func(p peer) bool { return p.address == address && p.err == nil && p.ID != string(m.ID) })
		unlisted := list.Current && !slices.Contains(list.Peers, address)
		if replaced && string(m.ID) != s.id || unlisted && s.canSpare(m.ID, peers, list) {
			s.options.Log.Info("removing a scheduler", "address", address)
			return raftfix.Await(ctx, s.raft.RemoveServer(m.ID, 0, 0))
		}
	}
	return nil
}

// isAlone reports whether this scheduler is the only peer and the only member, so that a survey would only cost a TLS handshake.
func (s *Store) isAlone(peers []string) bool {
	own := s.options.Address
	members := s.servers()
	return slices.Equal(peers, []string{own}) && len(members) == 1 && members[0].Address == raftfix.Address(s.id, own)
}

func (s *Store) withMembers(addresses []string) []string {
	all := slices.Clone(addresses)
	for _, m := range s.servers() {
		if address := raftfix.HostPort(m.Address); address != "" && !slices.Contains(all, address) {
			all = append(all, address)
		}
	}
	return all
}

// canSpare reports whether a member can be removed. A majority of the other voters must answer, including at least one on the list.
func (s *Store) canSpare(id raft.ServerID, peers []peer, list List) bool {
	var voters, answering, staying int
	for _, m := range s.servers() {
		if m.ID == id || m.Suffrage != raft.Voter {
			continue
		}
		voters++
		if !slices.ContainsFunc(peers, func(p peer) bool { return p.ID == string(m.ID) }) {
			continue
		}
		answering++
		if slices.Contains(list.Peers, raftfix.HostPort(m.Address)) {
			staying++
		}
	}
	return answering > voters/2 && staying > 0
}

// isLastMember reports whether the store is in the state that ErrLastMember describes.
func (s *Store) isLastMember(ctx context.Context, list List) bool {
	members := s.servers()
	hasNoVote := func(m raft.Server) bool { return m.Suffrage != raft.Voter }
	if !list.Current || !slices.Equal(list.Peers, []string{s.options.Address}) || len(members) != 2 || slices.ContainsFunc(members, hasNoVote) {
		return false
	}
	others := slices.DeleteFunc(slices.Clone(members), func(m raft.Server) bool { return string(m.ID) == s.id })
	return len(others) == 1 && s.survey(ctx, []string{raftfix.HostPort(others[0].Address)})[0].ID != string(others[0].ID)
}
