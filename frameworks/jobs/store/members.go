package store

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mezzo-cluster/mezzo/internal/cluster/raftfix"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// peer is what a scheduler has said about itself.
type peer struct {
	greeting

	address string
	err     error
}

// survey asks the schedulers at some addresses about themselves. Anybody can take the port of one that is down, and pass connections on to
// another, without the key. So an answer counts only if it names the address that was asked.
func (f *folder) survey(ctx context.Context, addresses []string) []peer {
	peers := make([]peer, len(addresses))
	var asking sync.WaitGroup
	for n, address := range addresses {
		asking.Go(func() {
			_, answer, err := f.dial(ctx, "", address)
			if answer.Address != "" && answer.Address != address {
				answer, err = greeting{}, fmt.Errorf("the answer came from the scheduler at %s; check raft_advertise and who is using the port", answer.Address)
			}
			peers[n] = peer{answer, address, err}
		})
	}
	asking.Wait()
	return peers
}

// watchPeers makes the members follow the configuration. The first peer founds the group, but only once all others have said
// that they have none: otherwise, it may just have lost its data.
func (s *Store) watchPeers(ctx context.Context) {
	o := s.options
	if len(s.servers()) == 0 {
		o.Log.Info("waiting for the other schedulers", "peers", o.Peers)
	}
	for backoff.Sleep(ctx, 500*time.Millisecond) == nil {
		var err error
		switch s.CaughtUp(); {
		case s.raft.State() == raft.Leader:
			err = s.adjustMembers(ctx)
		case len(s.servers()) == 0 && o.Peers[0] == o.Address:
			if !s.mayHaveGroup(ctx, o.Peers) {
				err = s.found()
			}
		}
		if err != nil && ctx.Err() == nil {
			o.Log.Warn("cannot change the members", "error", err)
		}
	}
}

// mayHaveGroup reports whether any of some schedulers belongs to another's group, or doesn't answer.
func (s *Store) mayHaveGroup(ctx context.Context, addresses []string) bool {
	return slices.ContainsFunc(s.survey(ctx, addresses), func(p peer) bool { return p.err != nil || p.Group != "" && p.Group != s.id })
}

// adjustMembers adds the peers that answer. It removes members that have lost their data, or are neither peers nor running.
func (s *Store) adjustMembers(ctx context.Context) error {
	applied := s.raft.AppliedIndex()
	peers := s.survey(ctx, s.options.Peers)
	if err := s.admitAll(ctx, peers, applied); err != nil {
		return err
	}
	for _, m := range s.servers() {
		address := raftfix.HostPort(m.Address)
		at := slices.Index(s.options.Peers, address)
		gone := at >= 0 && peers[at].err == nil && peers[at].ID != string(m.ID) || at < 0 && s.survey(ctx, []string{address})[0].ID != string(m.ID)
		if gone && string(m.ID) != s.id {
			s.options.Log.Info("removing a scheduler", "address", address)
			return raftfix.Await(ctx, s.raft.RemoveServer(m.ID, 0, 0))
		}
	}
	return nil
}

func (s *Store) admitAll(ctx context.Context, peers []peer, applied uint64) error {
	for _, p := range peers {
		if change := s.admit(p, applied); change != nil {
			if err := raftfix.Await(ctx, change); err != nil {
				return err
			}
		}
	}
	return nil
}

// admit takes the next step that makes a peer a member, if there is one. It gets a vote once it has the data.
func (s *Store) admit(p peer, applied uint64) raft.Future {
	id, address := raft.ServerID(p.ID), raftfix.Address(p.ID, p.address)
	switch m, known := s.member(p.ID); {
	case s.problem(p) != "":
	case !known:
		s.options.Log.Info("adding a scheduler", "address", p.address)
		return s.raft.AddNonvoter(id, address, 0, 0)
	case m.Address != address:
		return s.raft.AddNonvoter(id, address, 0, 0) // a voter keeps its vote
	case m.Suffrage != raft.Voter && p.Applied+1 >= applied: // followers learn of the last commit a little later
		return s.raft.AddVoter(id, address, 0, 0)
	}
	return nil
}

func (s *Store) member(id string) (raft.Server, bool) {
	return raftfix.Find(s.servers(), raft.ServerID(id))
}

func (s *Store) problem(p peer) string {
	switch m, known := s.member(p.ID); {
	case p.err != nil:
		return p.err.Error()
	case p.Group != "" && s.group() != "" && p.Group != s.group():
		return "it has the data of other schedulers; start it with an empty data_dir"
	case known && raftfix.HostPort(m.Address) != p.address && slices.Contains(s.options.peers(), raftfix.HostPort(m.Address)):
		return "its data_dir is a copy; start it with an empty one"
	}
	return ""
}

// Members asks the peers how they are. With a shared list, that includes the members that are no longer in it.
func (s *Store) Members(ctx context.Context) []group.Member {
	if s.transport == nil {
		return []group.Member{{Address: s.options.API, Role: group.Leader, About: s.options.about()}}
	}
	listed := s.options.peers()
	addresses := listed
	if s.options.List != nil {
		addresses = s.withMembers(listed)
	}
	members, peers := []group.Member{}, s.survey(ctx, addresses)
	_, leading := s.raft.LeaderWithID()
	for _, p := range peers {
		m := group.Member{Address: p.address, Role: group.Joining, Problem: s.problem(p), About: p.About}
		m.Leaving = len(listed) > 0 && !slices.Contains(listed, p.address)
		switch server, known := s.member(p.ID); {
		case m.Problem != "":
			m.Role = group.Unavailable
		case string(leading) == p.ID:
			m.Role = group.Leader
		case known && server.Suffrage == raft.Voter:
			m.Role = group.Follower
		}
		if m.Leaving && m.Problem == "" && !s.canSpare(raft.ServerID(p.ID), peers, List{Peers: listed}) {
			m.Problem = "it can't leave until a majority of the other schedulers is running"
		}
		members = append(members, m)
	}
	return members
}
