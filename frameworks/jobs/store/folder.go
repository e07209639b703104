package store

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/cluster/raftfix"
	"github.com/mezzo-cluster/mezzo/internal/sys/ownfolder"
)

// folder is a scheduler's data.
type folder struct {
	options   Options
	db        *database
	snapshots *raftfix.Snapshots
	// id is lost with the data. So a scheduler that has forgotten its votes is never mistaken for the one that gave them.
	id string
	// lock is an empty database, which bbolt locks on every operating system. That of db is lost while encrypt replaces it.
	lock *bbolt.DB
}

func openFolder(o Options) (_ *folder, err error) {
	if err := ownfolder.Make("data_dir", o.Dir, 0o700); err != nil {
		return nil, err
	}
	f := &folder{options: o}
	if f.lock, err = bbolt.Open(filepath.Join(o.Dir, "lock"), 0o600, &bbolt.Options{Timeout: time.Second}); err != nil {
		return nil, f.cannotOpen(err)
	}
	if err = cmp.Or(f.cannotOpen(finishCopy(o.Dir)), o.Keys.Check(o.Dir)); err == nil {
		err = f.open(filepath.Join(o.Dir, storeDir)) // it has secrets, and others may be able to read o.Dir
	}
	if err != nil {
		return nil, errors.Join(err, f.lock.Close())
	}
	return f, nil
}

// open opens the log and the snapshots.
func (f *folder) open(dir string) (err error) {
	db := &database{dir: dir, keys: f.options.Keys}
	if err = os.MkdirAll(dir, 0o700); err == nil {
		db.BoltStore, err = raftboltdb.New(raftboltdb.Options{Path: filepath.Join(dir, "log.db"), BoltOptions: &bbolt.Options{Timeout: time.Second}})
	}
	if err != nil {
		return f.cannotOpen(err)
	}
	f.db = db
	if f.id = f.get("id"); f.id == "" {
		f.id = rand.Text()
		err = db.Set([]byte("id"), []byte(f.id))
	}
	if err == nil {
		f.snapshots, err = raftfix.OpenSnapshots(dir, db, f.options.Log)
	}
	if err != nil {
		return errors.Join(f.cannotOpen(err), db.Close())
	}
	f.snapshots.SnapshotStore = encryptedSnapshots{f.snapshots.SnapshotStore, db.keys}
	return nil
}

// cannotOpen explains an error, which can be nil.
func (f *folder) cannotOpen(err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, bbolt.ErrTimeout) {
		err = errors.New("another scheduler uses it; each one needs its own data_dir")
	}
	return fmt.Errorf("open %s: %w", f.options.Dir, err)
}

func (f *folder) close() error { return errors.Join(f.db.Close(), f.lock.Close()) }

func (f *folder) get(key string) string {
	value, _ := f.db.Get([]byte(key)) // it's missing
	return string(value)
}

// group identifies the schedulers that share a log. It's empty until this one belongs to some.
func (f *folder) group() string { return f.get("group") }

func (f *folder) setGroup(id string) error { return f.db.Set([]byte("group"), []byte(id)) }

func (f *folder) config() *raft.Config {
	c := raftfix.Config(f.id, f.options.Log, "WARN")
	c.LeaderLeaseTimeout = c.HeartbeatTimeout
	c.TrailingLogs, c.MaxAppendEntries = 64, 8 // entries can have megabytes
	return c
}

func (f *folder) self() raft.ServerAddress { return raftfix.Address(f.id, f.options.Address) }

func (f *folder) alone() raft.Configuration {
	return raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(f.id), Address: f.self()}}}
}

func (f *folder) unconnected() raft.Transport {
	_, t := raft.NewInmemTransport(f.self())
	return t
}

// Restore fills an empty folder from a backup.
func Restore(o Options, backup []byte) error {
	return RestoreWith(o, backup, func() error { return nil })
}

// RestoreWith is like Restore, and calls addFiles for what belongs beside the store. The folder counts as empty until that has succeeded.
func RestoreWith(o Options, backup []byte, addFiles func() error) error {
	r, err := o.Keys.readBackup(backup)
	if err != nil {
		return fmt.Errorf("read the backup: %w", err)
	}
	f, err := openFolder(o)
	if err != nil {
		return err
	}
	defer f.close() //nolint:errcheck // every write is synced
	if last, _ := f.db.LastIndex(); last > 0 || f.snapshots.Index() > 0 {
		return fmt.Errorf("%s isn't empty: move it away first", o.Dir)
	}
	if err := addFiles(); err != nil {
		return err
	}
	if err := f.encrypt(); err != nil {
		return err
	}
	if err := f.setGroup(f.id); err != nil {
		return err
	}
	sink, err := f.snapshots.Create(raft.SnapshotVersionMax, 1, 1, f.alone(), 1, f.unconnected())
	if err != nil {
		return err
	}
	marked := record{Teams: map[string]job.Change{}}
	for team, saved := range r.Teams {
		marked.Teams[team] = job.AfterRestore(saved)
	}
	return new(content).with(r).with(marked).Persist(sink)
}

// Recover makes a stopped scheduler the only member of a new group, with everything in its log. It refuses if that does harm.
func Recover(ctx context.Context, o Options) error {
	f, err := openFolder(o)
	if err != nil {
		return err
	}
	defer f.close() //nolint:errcheck // every write is synced
	if f.group() == "" {
		return fmt.Errorf("%s is empty: use another scheduler, or restore a backup", o.Dir)
	}
	left, peers := 1, o.peers()
	for _, p := range f.survey(ctx, peers) {
		if p.Group != f.group() {
			continue
		}
		if left++; left > len(peers)/2 {
			return errors.New("the majority isn't lost: start this scheduler again")
		}
		if end := f.snapshots.LogEnd(); p.Applied > end.Index || p.LogEnd.After(end) {
			return fmt.Errorf("the scheduler at %s has newer data: recover that one", p.address)
		}
	}
	if err := f.encrypt(); err != nil {
		return err
	}
	if err := f.setGroup(rand.Text()); err != nil { // if the others come back, they are strangers
		return err
	}
	return raft.RecoverCluster(f.config(), newFSM(), f.db, f.db, f.snapshots, f.unconnected(), f.alone())
}
