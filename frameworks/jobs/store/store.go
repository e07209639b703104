// Package store replicates the teams' states among the schedulers with Raft, and elects the one that leads. Of the scheduler, it
// imports only package job.
package store

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/cluster/raftfix"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
)

// ErrNotLeader means that this scheduler doesn't lead, or no longer does. A change may have been committed anyway.
var ErrNotLeader = fmt.Errorf("%w: the leader is changing; try again", job.ErrUnavailable)

// Options are the settings of a store.
type Options struct {
	Dir string
	// API is the URL at which the others reach this scheduler's API.
	API string
	// Peers has the addresses of all schedulers, including this one's Address. Without them and List, it's the only one.
	Peers []string
	// List returns the shared list of schedulers, which the members then follow in place of Peers. It can be nil.
	List func() List
	// About returns what this scheduler tells the others about itself. It can be nil.
	About           func() group.About
	Listen, Address string
	TLS             *tls.Config
	Log             *slog.Logger
	// Keys encrypt Dir and backups. They can differ between schedulers.
	Keys Keys
}

// peers returns the addresses of all schedulers that should be members.
func (o Options) peers() []string {
	if o.List != nil {
		return o.List().Peers
	}
	return o.Peers
}

func (o Options) about() (a group.About) {
	if o.About != nil {
		a = o.About()
	}
	a.API = o.API
	return a
}

// Store is one scheduler's copy. It's safe for concurrent use.
type Store struct {
	*folder
	*fsm

	raft      *raft.Raft
	transport *raftfix.Transport // nil without peers
	stop      context.CancelFunc
	running   sync.WaitGroup
	caughtUp  atomic.Bool
	// abandoned is closed when Lead should return ErrLastMember.
	abandoned chan struct{}
}

// Open starts to take part in elections and replication.
func Open(o Options) (*Store, error) {
	f, err := openFolder(o)
	if err != nil {
		return nil, err
	}
	if err := f.encrypt(); err != nil {
		return nil, errors.Join(err, f.close())
	}
	ctx, stop := context.WithCancel(context.Background())
	s := &Store{folder: f, fsm: newFSM(), stop: stop, abandoned: make(chan struct{})}
	s.snapshotSize = f.snapshots.Size
	if len(o.Peers) == 0 && o.List == nil {
		err = s.startAlone()
	} else {
		err = s.startWithPeers(ctx)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start the store in %s: %w", o.Dir, err), s.Close())
	}
	s.running.Go(func() { raftfix.Compact(ctx, s.raft, s.grown) }) // so that the log doesn't fill the disk or get slow to replay
	return s, nil
}

func (s *Store) startAlone() (err error) {
	c, timeout := s.config(), 50*time.Millisecond // there is no other leader to wait for
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = timeout, timeout, timeout
	if s.raft, err = raft.NewRaft(c, s.fsm, s.db, s.db, s.snapshots, s.unconnected()); err != nil {
		return err
	}
	if n := len(s.servers()); n > 1 {
		return errors.New("it belongs to several schedulers: set raft_peers, or see `mezzo job scheduler recover --help`")
	} else if n == 0 {
		return s.found()
	}
	return nil
}

func (s *Store) startWithPeers(ctx context.Context) error {
	l, err := net.Listen("tcp", s.options.Listen)
	if err != nil {
		return err
	}
	l = tls.NewListener(listener.Limit(l, maxConnections, s.options.Log), s.options.TLS)
	c, links := s.config(), &links{Listener: raftfix.NewListener(l), store: s}
	transport := raftfix.NewTransport(raft.NewNetworkTransport(links, 2, 10*time.Second, c.LogOutput), s.snapshots, ctx.Done())
	if s.raft, err = raft.NewRaft(c, s.fsm, s.db, s.db, s.snapshots, transport); err != nil {
		return errors.Join(err, transport.Close())
	}
	s.transport = transport
	greet := func(conn net.Conn) { s.running.Go(func() { links.greet(conn) }) }
	s.running.Go(func() { links.Receive(greet) })
	s.running.Go(func() { transport.Receive(s.raft) })
	if s.options.List != nil {
		s.running.Go(func() { s.followList(ctx) })
	} else {
		s.running.Go(func() { s.watchPeers(ctx) })
	}
	return nil
}

// found makes this scheduler the first member of a new group.
func (s *Store) found() error {
	if err := s.setGroup(s.id); err != nil {
		return err
	}
	return s.raft.BootstrapCluster(s.alone()).Error()
}

func (s *Store) servers() []raft.Server { return s.raft.GetConfiguration().Configuration().Servers }

// Close stops the store. The scheduler remains a member.
func (s *Store) Close() (err error) {
	s.stop()
	if s.raft != nil {
		err = s.raft.Shutdown().Error()
	}
	s.running.Wait()
	return errors.Join(err, s.close())
}

// Leader returns the URL of the leader's API, if there is a leader, and whether that is this scheduler.
func (s *Store) Leader() (api string, self bool) {
	_, id := s.raft.LeaderWithID()
	if l := s.current.Load().leader; l.ID == string(id) {
		return l.API, l.ID == s.id
	}
	return "", false
}

// Commit stores a change of a team's state. The store keeps what the change points to, so callers must never modify it.
type Commit func(team string, c job.Change) error

// Lead calls lead whenever this scheduler becomes the leader, with a context that ends when it no longer is. By then, the store has
// all earlier changes. Lead returns when ctx ends, or with an error if the store is unusable.
func (s *Store) Lead(ctx context.Context, lead func(context.Context, Commit)) error {
	var leading sync.WaitGroup
	for leads := false; ; {
		term, end := context.WithCancel(ctx)
		if leads {
			leading.Go(func() { s.serveTerm(term, lead) })
		}
		var err error
		select {
		case leads = <-s.raft.LeaderCh():
		case err = <-s.failed:
		case <-s.abandoned:
			err = ErrLastMember
		case <-ctx.Done():
		}
		end()
		if leading.Wait(); err != nil || ctx.Err() != nil {
			return err
		}
	}
}

func (s *Store) serveTerm(ctx context.Context, lead func(context.Context, Commit)) {
	term := s.raft.CurrentTerm()
	if s.apply(ctx, record{Term: term, Leader: leader{s.id, s.options.API}}) != nil {
		return // Raft reports the next change
	}
	s.caughtUp.Store(true)
	s.options.Log.Info("this scheduler is the leader")
	lead(ctx, func(team string, c job.Change) error {
		return s.apply(ctx, record{Term: term, Teams: map[string]job.Change{team: c}})
	})
	s.options.Log.Info("this scheduler is no longer the leader")
}

func (s *Store) apply(ctx context.Context, r record) error {
	r.Format = format
	var pieces [][]byte
	if err := r.encode(func(piece []byte) { pieces = append(pieces, piece) }); err != nil {
		return fmt.Errorf("encode change: %w", err)
	}
	data := slices.Concat(pieces...)
	s.own.Store(&data[0], r)
	defer s.own.Delete(&data[0])
	if future := s.raft.Apply(data, 0); raftfix.Await(ctx, future) != nil || future.Response() != nil {
		return ErrNotLeader
	}
	return nil
}

// CaughtUp reports whether the store has all changes that were committed before it was opened. Until then, it replays old changes.
func (s *Store) CaughtUp() bool {
	// Compare with a fixed index: while a team keeps making changes, a follower never reaches the end of the log.
	if api, _ := s.Leader(); !s.caughtUp.Load() && api != "" && s.transport != nil && s.hasApplied(s.transport.FirstCommit()) {
		s.caughtUp.Store(true)
	}
	return s.caughtUp.Load()
}

// hasApplied reports whether an entry has been applied. It returns false for index 0.
func (s *Store) hasApplied(index uint64) bool {
	// The fsm doesn't see snapshots' indexes or Raft's own entries, and Raft counts an entry as soon as it's queued for the fsm.
	return index > 0 && (s.applied.Load() >= index || s.raft.AppliedIndex() >= index && s.raft.Stats()["fsm_pending"] == "0")
}
