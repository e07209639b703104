package raftstore

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/peer"
	"github.com/mezzo-cluster/mezzo/internal/cluster/raftfix"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

// The roles of members.
const (
	Leader   = "leader"
	Follower = "follower"
	Joining  = "joining" // it copies the registry, and has no vote yet
)

// maxSkew is how far apart clocks can be before it's reported. Elections don't depend on them, but certificates and tokens do.
const maxSkew = time.Minute

// Member describes a master to operators.
type Member struct {
	ID       string `json:"id"`
	Hostname string `json:"hostname"`
	HTTP     string `json:"http"`
	Raft     string `json:"raft"`
	Version  string `json:"version"`
	Role     string `json:"role"`
	// Healthy is set if the master answers and can store changes.
	Healthy bool `json:"healthy"`
	// Applied is the index of the latest change in its registry.
	Applied  uint64   `json:"applied"`
	Problems []string `json:"problems,omitempty"`
	// Revisions is nil if the master doesn't answer.
	Revisions *replica.Revisions `json:"revisions,omitempty"`
}

func majority(voters int) int { return voters/2 + 1 }

func voters(all []raft.Server) []raft.Server {
	return slices.DeleteFunc(slices.Clone(all), func(m raft.Server) bool { return m.Suffrage != raft.Voter })
}

// servers returns the members in Raft's latest configuration. The caller must not modify them.
func (s *Store) servers() []raft.Server {
	<-s.started
	return s.raft.GetConfiguration().Configuration().Servers
}

func (s *Store) server(id raft.ServerID) (_ raft.Server, member bool) {
	return raftfix.Find(s.servers(), id)
}

// IsMember reports whether this master belongs to a cluster, as far as it knows.
func (s *Store) IsMember() bool {
	_, member := s.server(raft.ServerID(s.id))
	return member
}

// appliedServers is the result of servers at an index of the log.
type appliedServers struct {
	index   uint64
	servers []raft.Server
}

// Addresses returns the registry's entries of the current members. It asks nobody, and is cheap enough to call for each request. It may
// lack a change that isn't committed yet.
func (s *Store) Addresses() (all []registry.Member) {
	<-s.started
	known := s.applied.Load()
	if index := s.raft.AppliedIndex(); known == nil || known.index != index {
		known = &appliedServers{index, s.servers()}
		s.applied.Store(known)
	}
	for _, m := range known.servers {
		if entry, found := s.fsm.member(string(m.ID)); found {
			all = append(all, entry)
		}
	}
	return all
}

// Members asks all members how they are. It needs no leader.
func (s *Store) Members(ctx context.Context) []Member {
	servers, reports := s.survey(ctx)
	all := make([]Member, len(servers))
	for i, server := range servers {
		all[i] = s.describe(server, reports[i])
	}
	return all
}

func (s *Store) describe(server raft.Server, r report) Member {
	m := Member{ID: string(server.ID), Raft: raftfix.HostPort(server.Address), Role: Follower, Healthy: true, Applied: r.Applied, Problems: r.Problems}
	switch {
	case r.err != nil:
		r.Member, _ = s.fsm.member(m.ID)
		m.Healthy, m.Problems = false, []string{r.err.Error()}
	case !r.CanRead(s.opts.format) && s.raft.State() == raft.Leader:
		m.Healthy, m.Problems = false, append(m.Problems, "its release can't read what the leader writes; upgrade it")
	case r.skew > maxSkew:
		m.Problems = append(m.Problems, fmt.Sprintf("its clock differs by %s", r.skew.Round(time.Minute)))
	}
	m.Hostname, m.HTTP, m.Version = r.Member.Hostname, r.Member.HTTP, r.Member.Version
	m.Revisions = r.Revisions
	if r.Leads {
		m.Role = Leader
	} else if server.Suffrage != raft.Voter {
		m.Role = Joining
	}
	return m
}

// report is a member's status, or why there is none.
type report struct {
	peer.Status

	skew time.Duration
	err  error
}

// survey returns the members, and a report for each.
func (s *Store) survey(ctx context.Context) ([]raft.Server, []report) {
	ctx, cancel := context.WithTimeout(ctx, s.patience())
	defer cancel()
	servers := slices.Clone(s.servers())
	self := slices.IndexFunc(servers, func(m raft.Server) bool { return string(m.ID) == s.id })
	if self < 0 {
		return servers, askAll(ctx, s.opts.Key, s.cluster(), servers)
	}
	others := askAll(ctx, s.opts.Key, s.cluster(), slices.Concat(servers[:self], servers[self+1:]))
	return servers, slices.Insert(others, self, report{Status: s.withRevisions(s.status())})
}

func askAll(ctx context.Context, key *peer.Key, cluster string, servers []raft.Server) []report {
	reports := make([]report, len(servers))
	var all sync.WaitGroup
	for i, m := range servers {
		all.Go(func() {
			status, err := key.Greet(ctx, raftfix.HostPort(m.Address), peer.Hello{Purpose: peer.Ask})
			if err == nil {
				err = checkIdentity(status, string(m.ID), cluster)
			}
			if reports[i].err = err; err == nil {
				reports[i] = report{Status: status, skew: time.Since(status.Clock).Abs()}
			}
		})
	}
	all.Wait()
	return reports
}

// checkIdentity returns an error unless a master is the member that was expected at its address.
func checkIdentity(is peer.Status, id, cluster string) error {
	switch {
	case is.Cluster != "" && is.Cluster != cluster:
		return fmt.Errorf("the master at %s has the data of another cluster; start it with an empty data_dir", is.Address)
	case is.ID != id || is.Cluster == "":
		return fmt.Errorf("the master at %s has lost its data_dir; run `mezzo master leave %[1]s`, and then join it again", is.Address)
	}
	return nil
}

// status returns what this master tells others.
func (s *Store) status() peer.Status {
	return peer.Status{
		ID: s.id, Cluster: s.cluster(), Process: s.process, Address: s.opts.Address, Format: s.opts.format, Member: s.opts.Member,
		Applied: s.raft.AppliedIndex(), Leads: s.raft.State() == raft.Leader, Clock: s.opts.now(), Problems: s.opts.Problems(),
		Released: s.released(), Reads: s.opts.format, Documents: s.fsm.documentVersion(),
	}
}

// withRevisions adds what this master uses to its status.
func (s *Store) withRevisions(status peer.Status) peer.Status {
	if s.opts.Revisions != nil {
		status.Revisions = s.opts.Revisions(s.fsm.secret())
	}
	return status
}

// greeted decides about a connection from another master.
func (s *Store) greeted(h peer.Hello) (peer.Status, error) {
	if h.Purpose == peer.Invite && h.To == s.id {
		if err := s.acceptInvitation(h.From); err != nil {
			return peer.Status{}, err
		}
	}
	self := s.status()
	if h.Purpose == peer.Ask {
		self.LogEnd = s.snaps.LogEnd()
		return s.withRevisions(self), nil
	}
	// So a release that writes a new format can't be elected until a majority can read it.
	if !self.CanRead(h.From.Format) {
		return self, fmt.Errorf("the master at %s runs %s, which can't read what %s writes; upgrade it", self.Address, self.Member.Version, h.From.Member.Version)
	}
	return self, checkIdentity(self, h.To, h.From.Cluster)
}

// acceptInvitation binds this master to the leader's cluster, unless it has one.
func (s *Store) acceptInvitation(leader peer.Status) error {
	if _, err := s.ask(s.ctx, leader.Address); err != nil {
		return fmt.Errorf("it can't reach the leader at %s: %w", leader.Address, err)
	}
	s.changing.Lock()
	defer s.changing.Unlock()
	if s.cluster() != "" {
		return nil
	}
	if err := s.setLeastVersion(leader.Documents); err != nil {
		return err
	}
	return s.setCluster(leader.Cluster)
}

// ask returns the status of the master at a host:port.
func (s *Store) ask(ctx context.Context, address string) (peer.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, s.patience())
	defer cancel()
	return s.opts.Key.Greet(ctx, address, peer.Hello{Purpose: peer.Ask})
}

// patience is how long another master may take to answer.
func (s *Store) patience() time.Duration { return max(2*time.Second, 2*s.opts.ElectionTimeout) }
