package raftstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
	"uuid"

	"github.com/hashicorp/raft"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/peer"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// unseenTerms is more than the number of elections that a backup, or a master that was cut off, can have missed. Skipping them
// makes agents prefer a recovered master to all earlier ones, even if its clock is behind.
const unseenTerms = 1 << 24

// ErrExists means that a folder already belongs to a cluster.
var ErrExists = errors.New("there already is a registry")

// openEmpty opens a folder that has no registry yet.
func openEmpty(o Options) (*folder, error) {
	f, err := openFolder(o.withDefaults())
	if err == nil && f.used {
		return nil, errors.Join(fmt.Errorf("%w in %s", ErrExists, o.Dir), f.db.Close())
	}
	return f, err
}

// Create creates a cluster of masters that aren't running. If one of them has a registry, it returns ErrExists.
func Create(masters ...Options) error {
	var folders []*folder
	var members []raft.Server
	for _, o := range masters {
		f, err := openEmpty(o)
		if err != nil {
			return err
		}
		defer f.db.Close() //nolint:errcheck // every write is synced
		folders, members = append(folders, f), append(members, f.self(o.Address))
	}
	id := uuid.New().String()
	for _, f := range folders {
		if err := cmp.Or(f.setCluster(id), f.skipTerms(0), f.bootstrap(members...)); err != nil {
			return err
		}
	}
	return nil
}

// Resume makes the next epoch of stopped masters later than that of any cluster that was created while they were stopped.
func Resume(masters ...Options) error {
	for _, o := range masters {
		f, err := openFolder(o.withDefaults())
		if err != nil {
			return err
		}
		if err := errors.Join(f.skipTerms(0), f.db.Close()); err != nil {
			return err
		}
	}
	return nil
}

// Restore creates a cluster of one master from a backup, and fills Options.Documents. If the master has a registry, it returns ErrExists.
func Restore(o Options, backup registry.Snapshot) error {
	f, err := openEmpty(o)
	if err != nil {
		return err
	}
	defer f.db.Close() //nolint:errcheck // every write is synced
	// The snapshot comes last: until it is complete, the folder counts as empty.
	if err := cmp.Or(f.setCluster(uuid.New().String()), f.skipTerms(backup.Epoch+unseenTerms)); err != nil {
		return err
	}
	if err := o.withDefaults().Documents.Apply(document.Update{Complete: true, Put: backup.State.Documents.List()}); err != nil {
		return err
	}
	sink, err := f.snaps.Create(raft.SnapshotVersionMax, 1, 1, raft.Configuration{Servers: []raft.Server{f.self(o.Address)}}, 1, f.unconnected())
	if err != nil {
		return fmt.Errorf("write registry snapshot: %w", err)
	}
	return (&fsmSnapshot{state: backup.State}).Persist(sink)
}

// Recover makes a stopped master the only member of a new cluster, with everything in its log. It refuses if the old cluster can
// still elect a leader. Otherwise it calls confirm with an explanation, and continues if that returns nil.
// It returns the members of the old cluster, by ID.
func Recover(ctx context.Context, o Options, confirm func(explanation string) error) (map[string]registry.Member, error) {
	if !Exists(o.Dir) {
		return nil, fmt.Errorf("there is no registry in %s: use another master, or `mezzo registry restore`", o.Dir)
	}
	f, err := openFolder(o.withDefaults())
	if err != nil {
		return nil, err
	}
	defer f.db.Close() //nolint:errcheck // every write is synced
	explanation, err := f.planRecovery(ctx, o.Key)
	if err != nil {
		return nil, err
	}
	if err := confirm(explanation); err != nil {
		return nil, err
	}
	// With a new cluster ID, the old members are strangers if they come back.
	if err := cmp.Or(f.setCluster(uuid.New().String()), f.skipTerms(f.term()+unseenTerms)); err != nil {
		return nil, err
	}
	state := newFSM()
	alone := raft.Configuration{Servers: []raft.Server{f.self(o.Address)}}
	if err := raft.RecoverCluster(f.config(), recovered{state}, f.db, f.db, f.snaps, f.unconnected(), alone); err != nil {
		return nil, fmt.Errorf("recover registry: %w", err)
	}
	return state.state.Members, nil
}

// recovered is the state of a master that may have missed the latest changes.
type recovered struct{ *fsm }

// Snapshot implements raft.FSM.
func (r recovered) Snapshot() (raft.FSMSnapshot, error) {
	state, err := r.copy()
	if err != nil {
		return nil, err
	}
	state.Documents.SkipVersions(time.Now())
	return &fsmSnapshot{state: state}, nil
}

// planRecovery explains a recovery, or returns why it would do harm. Without a key, it can't ask the other masters.
func (f *folder) planRecovery(ctx context.Context, key *peer.Key) (string, error) {
	members, err := f.stored()
	if err != nil {
		return "", err
	}
	if len(members) == 0 {
		return "", errors.New("this master has never joined a cluster: use another one, or `mezzo registry restore`")
	}
	last, err := f.db.LastIndex()
	if err != nil {
		return "", fmt.Errorf("read registry log: %w", err)
	}
	last, members = max(last, f.snaps.Index()), voters(members)
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	others := slices.DeleteFunc(slices.Clone(members), func(m raft.Server) bool { return string(m.ID) == f.id || key == nil })
	left, ahead := 1, ""
	for _, r := range askAll(ctx, key, f.cluster(), others) {
		if r.err == nil {
			left++
			if r.Applied > last || r.LogEnd.After(f.snaps.LogEnd()) {
				ahead = r.Address
			}
		}
	}
	if left > 1 && left >= majority(len(members)) {
		return "", fmt.Errorf("the majority isn't lost: with this one, %d of %d masters are there; start it, "+
			"and remove the others with `mezzo master leave`", left, len(members))
	}
	if ahead != "" {
		return "", fmt.Errorf("the master at %s has a newer registry: recover that one", ahead)
	}
	return fmt.Sprintf("Masters left: %d of %d. This one becomes the only master, with the registry up to change %d.\n"+
		"Later changes are lost. The other masters must never start again with their data_dir.", left, len(members), last), nil
}
