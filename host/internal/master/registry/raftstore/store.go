// Package raftstore stores the registry with Raft (hashicorp/raft and an embedded bbolt log), elects the leading master, and
// changes the members. It may import the Raft library, internal/cluster/raftfix and replica, sdk/document, internal/sys/atomicfile, host/internal/bolt, host/internal/master/registry, host/internal/telemetry/timing and internal/version, and nothing else of
// the host.
package raftstore

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"time"
	"uuid"

	"github.com/hashicorp/raft"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/peer"
	"github.com/mezzo-cluster/mezzo/internal/cluster/raftfix"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/version"
)

// ErrNotLeader means that this master isn't the leader, or is no longer. The operation may still have been committed:
// the next leader can find it in its log.
var ErrNotLeader = errors.New("this master is not the leader")

// Options are the settings of a store.
type Options struct {
	// Dir is the folder for the log, the snapshots and the server ID. Open creates it if necessary.
	Dir string
	// Member is this master's entry in the registry.
	Member registry.Member
	Log    *slog.Logger

	// Listener is where other masters connect, and Address the host:port at which they reach it. The store closes it. Without them and
	// Key, this master is the only one.
	Listener net.Listener
	Address  string
	Key      *peer.Key
	// ElectionTimeout is how long a leader may be silent, and StoreTimeout how long a write to the disk may take. 0 means the default.
	ElectionTimeout, StoreTimeout time.Duration
	// Problems returns why this master would be a bad leader. It may be nil.
	Problems func() []string
	// Revisions returns what this master uses. It gets the masters' secret, which is empty until the first leader has stored it. It may be nil.
	Revisions func(secret []byte) *replica.Revisions
	// Documents is the master's copy of the shared documents. The store keeps it up to date, and becomes its writer. It may be nil.
	Documents *replica.Replica

	format int // the newest that it reads
	now    func() time.Time
}

func (o Options) withDefaults() Options {
	o.ElectionTimeout, o.StoreTimeout = cmp.Or(o.ElectionTimeout, time.Second), cmp.Or(o.StoreTimeout, 20*time.Second)
	o.format = cmp.Or(o.format, registry.FormatVersion)
	if o.Problems == nil {
		o.Problems = func() []string { return nil }
	}
	if o.Documents == nil {
		o.Documents, _ = replica.Open("") // it reads no files
	}
	if o.now == nil {
		o.now = time.Now
	}
	return o
}

// Epoch is a period in which this master is the leader.
type Epoch struct {
	// Number is Raft's term. It grows with each epoch, and no other master has the same. It is 0 if this master is no
	// longer the leader.
	Number uint64
	// State is a copy of the registry at the start of the epoch, without the documents. It is nil if Number is 0.
	State *registry.State
}

// Store is a member of the Raft cluster. It is safe for concurrent use.
type Store struct {
	*folder

	opts    Options
	process string
	raft    *raft.Raft
	fsm     *fsm
	trans   raft.Transport
	net     *transport // the same as trans, or nil without a listener
	epochs  chan Epoch
	// epoch is the number of the latest epoch that has begun.
	epoch   atomic.Uint64
	sharing sharing
	applied atomic.Pointer[appliedServers]
	// changing is held while members change.
	changing sync.Mutex

	ctx     context.Context //nolint:containedctx // ends with Close
	stop    context.CancelFunc
	started chan struct{} // closed when raft is set
	done    sync.WaitGroup

	measures measures
}

// Open starts the member. If the folder has no log, a member with a listener waits for a leader to call Join; one without creates
// a cluster. Open returns an error if another process uses the folder, or if a newer release wrote it.
func Open(o Options) (_ *Store, err error) {
	s := &Store{opts: o.withDefaults(), process: uuid.New().String(), fsm: newFSM(), epochs: make(chan Epoch), started: make(chan struct{})}
	s.ctx, s.stop = context.WithCancel(context.Background())
	if s.folder, err = openFolder(s.opts); err == nil {
		err = s.start()
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	close(s.started)
	s.done.Go(s.watch)
	s.done.Go(s.compact)
	s.done.Go(s.keepSharing)
	s.opts.Documents.WriteTo(s)
	if s.net != nil {
		s.done.Go(func() { s.net.listener.Serve(s.greeted) })
		s.done.Go(func() { s.net.Receive(s.raft) })
		s.done.Go(s.checkTwin)
		s.done.Go(s.watchLeader)
		s.done.Go(s.watchSelf)
	}
	return s, nil
}

// start starts Raft.
func (s *Store) start() error {
	if err := s.prepare(s.opts.Address); err != nil {
		return err
	}
	conf, timeout := s.config(), s.opts.ElectionTimeout
	if s.opts.Listener == nil {
		s.trans, timeout = s.unconnected(), 50*time.Millisecond // there is no other leader to wait for
		conf.PreVoteDisabled = true                             // otherwise, a slow disk can make the election time out while the vote is being saved
	} else {
		s.net = newTransport(s, conf)
		s.trans = s.net
	}
	conf.HeartbeatTimeout, conf.ElectionTimeout, conf.LeaderLeaseTimeout = timeout, timeout, timeout
	err := s.db.guard(func() (err error) {
		s.raft, err = raft.NewRaft(conf, s.fsm, s.db, s.db, s.snaps, s.trans)
		return err
	})
	if err != nil {
		return fmt.Errorf("start registry: %w", err)
	}
	return nil
}

// Failed returns a channel with the error that stops this master: the registry can't be written, or this release can't
// read it.
func (s *Store) Failed() <-chan error { return s.db.failed }

// Epochs returns a channel that gets an Epoch whenever this master becomes the leader, and one with number 0 when it no
// longer is. Close closes the channel.
func (s *Store) Epochs() <-chan Epoch { return s.epochs }

// ServerID returns the member's ID, a UUID that is stored in its folder.
func (s *Store) ServerID() string { return s.id }

// Leader returns the leading master, if it is known.
func (s *Store) Leader() (registry.Member, bool) {
	_, id := s.raft.LeaderWithID()
	return s.fsm.member(string(id))
}

// Commit commits an operation of an epoch and calls done from another goroutine. The error is nil if the operation was committed,
// and ErrNotLeader if the result is unknown. Operations are committed in the order of the calls, but done can be called
// in a different order.
func (s *Store) Commit(epoch uint64, op registry.Op, done func(error)) {
	wait := s.apply(epoch, op)
	go func() {
		_, err := wait()
		done(err)
	}()
}

// apply queues an operation. It has no effect in another epoch than the given one, unless that is 0: this master may have been
// elected again before its old state machine has ended. wait returns the term in which the operation was added to the log.
func (s *Store) apply(epoch uint64, op registry.Op) (wait func() (term uint64, err error)) {
	result := s.propose(epoch, op)
	return func() (uint64, error) {
		a := result()
		return a.term, a.err
	}
}

// propose is like apply, and wait returns the whole result.
func (s *Store) propose(epoch uint64, op registry.Op) (wait func() applied) {
	data, err := registry.EncodeOp(op)
	if err != nil {
		return func() applied { return applied{err: err} }
	}
	measured := s.measures.begin()
	future := s.raft.ApplyLog(raft.Log{Data: data, Extensions: binary.AppendUvarint(nil, epoch)}, 0)
	return func() applied {
		defer measured()
		if err := s.await(future); err != nil {
			return applied{err: err}
		}
		return future.Response().(applied) //nolint:forcetypeassert // fsm.Apply returns nothing else
	}
}

// await waits for a future. Any error is ErrNotLeader.
func (s *Store) await(f raft.Future) error {
	switch err := raftfix.Await(s.ctx, f); {
	case err == nil:
		return nil
	case errors.Is(err, context.Canceled):
		return ErrNotLeader
	default:
		return fmt.Errorf("%w: %w", ErrNotLeader, err)
	}
}

// State returns a copy of this master's registry. It may lack the latest changes.
func (s *Store) State() (*registry.State, error) { return s.fsm.copy() }

// Backup returns a copy of the registry with all changes that were committed before the call, or ErrNotLeader. Private documents are
// encrypted with the masters' key. Without one, they're left out.
func (s *Store) Backup() (registry.Snapshot, error) {
	if err := s.await(s.raft.Barrier(0)); err != nil {
		return registry.Snapshot{}, err
	}
	state, err := s.fsm.copy()
	if err != nil {
		return registry.Snapshot{}, err
	}
	backup := registry.Snapshot{
		Version: registry.FormatVersion, Release: version.Mezzo(), Epoch: s.raft.CurrentTerm(), Taken: time.Now().UTC(), State: state,
	}
	backup.Private = sealPrivate(state.Documents.All, s.opts.Key)
	return backup, nil
}

// SealedBackup is like Backup, but encrypts all of it.
func (s *Store) SealedBackup() (registry.SealedBackup, error) {
	if s.opts.Key == nil {
		return registry.SealedBackup{}, errors.New("the masters have no raft_key_file to encrypt the backup with")
	}
	backup, err := s.Backup()
	if err != nil {
		return registry.SealedBackup{}, err
	}
	data, err := backup.Encode()
	return registry.SealedBackup{Private: backup.Private.Names, Sealed: s.opts.Key.Seal(data)}, err
}

// watch sends epochs. If this master is elected but can't start an epoch, it fails: as long as it runs, no other is
// elected.
func (s *Store) watch() {
	defer close(s.epochs)
	var last uint64
	for {
		select {
		case <-s.ctx.Done():
			return
		case leads := <-s.raft.LeaderCh():
			e := Epoch{}
			if leads {
				var err error
				if e, err = s.begin(); errors.Is(err, ErrNotLeader) {
					continue // LeaderCh reports the change
				}
				if err != nil {
					s.db.fail(fmt.Errorf("become leader: %w", err))
					continue
				}
			}
			if e.Number == last {
				continue // an epoch came and went before this one was read
			}
			last = e.Number
			select {
			case s.epochs <- e:
			case <-s.ctx.Done():
				return
			}
		}
	}
}

// compact takes a snapshot whenever one is due, which shortens the log. Raft's own timer can take a minute, and a tenant can add over 100 MB
// in that time. Deleting entries maps all of them into memory, and commits have to wait for it.
func (s *Store) compact() { raftfix.Compact(s.ctx, s.raft, s.fsm.grown) }

// begin starts an epoch by committing an entry to the log. When the entry is applied, all earlier ones are, too. The
// epoch's number is the term of this entry, not Raft's current term, which could already be that of the next leader.
func (s *Store) begin() (Epoch, error) {
	began := time.Now()
	if self, member := s.server(raft.ServerID(s.id)); s.net != nil && member && self.Address != s.net.LocalAddr() { // raft_listen is new
		if err := s.await(s.raft.AddVoter(self.ID, s.net.LocalAddr(), 0, 0)); err != nil {
			return Epoch{}, err
		}
	}
	term, err := s.apply(0, registry.PutMember{ID: s.id, Member: s.opts.Member})()
	if err != nil {
		return Epoch{}, fmt.Errorf("store this master's address: %w", err)
	}
	state, err := s.fsm.copy()
	if err != nil {
		return Epoch{}, err
	}
	if err := s.shareAsLeader(state.TakeDocuments().Version); err != nil {
		return Epoch{}, err
	}
	s.epoch.Store(term)
	s.measures.fetch.Add(time.Since(began))
	recorded := maps.Clone(state.Members)
	s.done.Go(func() { s.recordMembers(term, recorded) })
	return Epoch{Number: term, State: state}, nil
}

// Close stops the member and releases the folder. It remains a member of the cluster. If the disk has stalled, Close doesn't wait
// for it, and the process has to exit.
func (s *Store) Close() (err error) {
	s.stop()
	if s.net != nil {
		err = s.net.Close()
	} else if s.opts.Listener != nil {
		err = s.opts.Listener.Close()
	}
	if s.raft != nil {
		stopped := s.raft.Shutdown()
		if !s.db.stalled.Load() {
			err = errors.Join(err, stopped.Error())
		}
	}
	if s.folder == nil || s.db.stalled.Load() {
		return err
	}
	s.done.Wait()
	return errors.Join(err, s.db.Close())
}
