package raftstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/peer"
	"github.com/mezzo-cluster/mezzo/internal/cluster/raftfix"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const (
	// MaxMembers is the most masters that a cluster can have.
	MaxMembers = 7
	// startTime is how long Join waits for a master that is still starting, and copyTime for it to copy the registry.
	startTime = 10 * time.Second
	copyTime  = time.Minute
	// joinPoll is how often Join asks meanwhile.
	joinPoll = 100 * time.Millisecond
)

// ErrNoMember means that no member has the given name.
var ErrNoMember = errors.New("no such master")

// ErrBusy means that members can't be changed yet.
var ErrBusy = errors.New("another master is joining or leaving; try again when that is done")

// Plan explains a change of the members.
type Plan struct {
	// ID is that of the master that joins or leaves.
	ID string `json:"id"`
	// Changes is false if there is nothing to do.
	Changes     bool   `json:"changes"`
	Explanation string `json:"explanation"`
}

// Quorum explains how many of these masters can fail. It also reports whether enough of them are healthy.
func Quorum(members []Member) (text string, works bool) {
	votes, healthy := 0, 0
	for _, m := range members {
		if m.Role != Joining {
			votes++
			if m.Healthy {
				healthy++
			}
		}
	}
	text = fmt.Sprintf("%d of %d healthy, %d needed", healthy, votes, majority(votes))
	switch spare := healthy - majority(votes); {
	case spare < 0:
		return text + ": no majority", false
	case spare == 0:
		return text + ": none can fail", true
	default:
		return fmt.Sprintf("%s: %d can fail", text, spare), true
	}
}

// newPlan explains a change, or refuses it.
func newPlan(id, what string, before, after []Member) (Plan, error) {
	was, _ := Quorum(before)
	is, works := Quorum(after)
	if !works {
		return Plan{}, fmt.Errorf("the cluster would stop (%s); repair or remove the unhealthy masters first", is)
	}
	return Plan{ID: id, Changes: true, Explanation: fmt.Sprintf("%s\n  now:    %s\n  after:  %s", what, was, is)}, nil
}

// Join adds the running master at a host:port. It gets a vote only after it has copied the registry. Join is idempotent. With dryRun,
// it only checks and explains. If the error is ErrNotLeader, call it again on the next leader.
func (s *Store) Join(ctx context.Context, address string, dryRun bool) (Plan, error) {
	if s.net == nil {
		return Plan{}, errors.New("the leader has no raft_listen: set it and raft_key_file, and restart the leader")
	}
	if !s.changing.TryLock() {
		return Plan{}, ErrBusy
	}
	defer s.changing.Unlock()
	newcomer, err := s.awaitStart(ctx, address)
	if err != nil {
		return Plan{}, err
	}
	plan, err := s.planJoin(newcomer, s.Members(ctx))
	if err != nil || dryRun || !plan.Changes {
		return plan, err
	}
	return plan, s.add(ctx, newcomer)
}

func (s *Store) awaitStart(ctx context.Context, address string) (peer.Status, error) {
	for began := time.Now(); ; {
		status, err := s.ask(ctx, address)
		if err == nil {
			return status, nil
		}
		if !errors.Is(err, syscall.ECONNREFUSED) || time.Since(began) > startTime || backoff.Sleep(ctx, joinPoll) != nil {
			return status, fmt.Errorf("connect to %s: %w; is a master running with this raft_listen?", address, err)
		}
	}
}

func (s *Store) planJoin(n peer.Status, members []Member) (Plan, error) {
	after := []Member{{Healthy: true}}
	for _, m := range members {
		switch {
		case m.ID == n.ID && m.Raft != n.Address:
			return Plan{}, fmt.Errorf("it has the same ID as the master at %s, so its data_dir is a copy; start it with an empty one", m.Raft)
		case m.Raft == n.Address:
			if err := checkIdentity(n, m.ID, s.cluster()); err != nil || m.Role != Joining {
				return Plan{ID: n.ID, Explanation: fmt.Sprintf("The master at %s is already a member.", n.Address)}, err
			}
		case m.HTTP == n.Member.HTTP:
			return Plan{}, fmt.Errorf("it tells clients to use %s, like the master at %s; give each master its own listen or advertise", m.HTTP, m.Raft)
		default:
			after = append(after, m)
		}
	}
	switch skew := time.Since(n.Clock).Abs(); {
	case n.Cluster != "" && n.Cluster != s.cluster():
		return Plan{}, checkIdentity(n, n.ID, s.cluster())
	case !n.CanRead(s.opts.format):
		return Plan{}, fmt.Errorf("it runs %s, which can't read what %s writes; upgrade it", n.Member.Version, s.opts.Member.Version)
	case skew > maxSkew:
		return Plan{}, fmt.Errorf("its clock differs from the leader's by %s; set both clocks", skew.Round(time.Minute))
	case len(after) > MaxMembers:
		return Plan{}, fmt.Errorf("a cluster can have at most %d masters; remove one first", MaxMembers)
	}
	return newPlan(n.ID, fmt.Sprintf("%s (%s) copies the registry and then gets a vote.", n.Member.Hostname, n.Address), members, after)
}

func (s *Store) add(ctx context.Context, n peer.Status) error {
	ctx, cancel := context.WithTimeout(ctx, copyTime)
	defer cancel()
	term, id, address := s.raft.CurrentTerm(), raft.ServerID(n.ID), raftfix.Address(n.ID, n.Address)
	if _, err := s.opts.Key.Greet(ctx, n.Address, peer.Hello{Purpose: peer.Invite, From: s.status(), To: n.ID}); err != nil {
		return fmt.Errorf("invite the master at %s: %w", n.Address, err)
	}
	added := s.raft.AddNonvoter(id, address, 0, 0)
	if err := s.await(added); err != nil {
		return err
	}
	if _, err := s.apply(term, registry.PutMember{ID: n.ID, Member: n.Member})(); err != nil {
		return err
	}
	for s.elected(term) {
		if now, err := s.ask(ctx, n.Address); err == nil && now.ID == n.ID && now.Applied >= added.Index() {
			return s.await(s.raft.AddVoter(id, address, added.Index(), 0))
		}
		if err := backoff.Sleep(ctx, joinPoll); err != nil {
			return fmt.Errorf("copy the registry to %s: %w; it has no vote yet: see its log, and join it again or remove it", n.Address, err)
		}
	}
	return ErrNotLeader
}

// Leave removes the member with a host name, an address or an ID, unless the rest would have no majority. With dryRun, it only checks
// and explains. If the error is ErrNotLeader, call it again on the next leader.
func (s *Store) Leave(ctx context.Context, name string, dryRun bool) (Plan, error) {
	if !s.changing.TryLock() {
		return Plan{}, ErrBusy
	}
	defer s.changing.Unlock()
	members := s.Members(ctx)
	named := func(m Member) bool {
		return name != "" && slices.Contains([]string{m.ID, m.Hostname, m.Raft, m.HTTP}, name)
	}
	rest := slices.DeleteFunc(slices.Clone(members), named)
	switch matches := len(members) - len(rest); {
	case matches == 0:
		return Plan{}, fmt.Errorf("%w; see `mezzo master list`", ErrNoMember)
	case matches > 1:
		return Plan{}, fmt.Errorf("%d masters have this name; use an address", matches)
	case len(rest) == 0:
		return Plan{}, errors.New("it is the only master; join another one first")
	}
	m := members[slices.IndexFunc(members, named)]
	what := fmt.Sprintf("%s (%s) loses its vote.", m.Hostname, m.Raft)
	if m.ID == s.id {
		what += " It is the leader, so another master takes over."
	}
	plan, err := newPlan(m.ID, what, members, rest)
	if err != nil || dryRun {
		return plan, err
	}
	if m.ID == s.id {
		return plan, s.resign(ctx, rest)
	}
	return plan, s.await(s.raft.RemoveServer(raft.ServerID(m.ID), 0, 0))
}

// resign hands over and returns ErrNotLeader, so that the next leader removes this master. If it removed itself and crashed before
// anybody else knew, it would neither stand for election nor vote for the others.
func (s *Store) resign(ctx context.Context, rest []Member) error {
	term := s.raft.CurrentTerm()
	if !s.handOver(rest) {
		return errors.New("it is the leader, and all other masters have problems; see `mezzo master list`")
	}
	for began := time.Now(); s.elected(term) && time.Since(began) < s.patience(); {
		if err := backoff.Sleep(ctx, joinPoll); err != nil {
			return err
		}
	}
	return ErrNotLeader
}
