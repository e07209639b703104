package store

import (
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

	"github.com/mezzo-cluster/mezzo/internal/ownfolder"
	"github.com/mezzo-cluster/mezzo/internal/raftfix"
)

// folder is a scheduler's data.
type folder struct {
	options   Options
	db        *database
	snapshots *raftfix.Snapshots
	// id is lost with the data. So a scheduler that has forgotten its votes is never mistaken for the one that gave them.
	id string
}

func openFolder(o Options) (_ *folder, err error) {
	if err := ownfolder.Make("data_dir", o.Dir, 0o700); err != nil {
		return nil, err
	}
	f, dir := &folder{options: o}, filepath.Join(o.Dir, "store") // it has secrets, and others may be able to read o.Dir
	f.db = &database{dir: dir}
	if err = os.MkdirAll(dir, 0o700); err == nil {
		f.db.BoltStore, err = raftboltdb.New(raftboltdb.Options{Path: filepath.Join(dir, "log.db"), BoltOptions: &bbolt.Options{Timeout: time.Second}})
	}
	if errors.Is(err, bbolt.ErrTimeout) {
		err = errors.New("another scheduler uses it; each one needs its own data_dir")
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", o.Dir, err)
	}
	if f.id = f.get("id"); f.id == "" {
		f.id = rand.Text()
		err = f.db.Set([]byte("id"), []byte(f.id))
	}
	if err == nil {
		f.snapshots, err = raftfix.OpenSnapshots(dir, f.db, o.Log)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open %s: %w", o.Dir, err), f.db.Close())
	}
	return f, nil
}

func (f *folder) get(key string) string {
	value, _ := f.db.Get([]byte(key)) // it's missing
	return string(value)
}

// group identifies the schedulers that share a log. It's empty until this one belongs to some.
func (f *folder) group() string { return f.get("group") }

func (f *folder) setGroup(id string) error { return f.db.Set([]byte("group"), []byte(id)) }

func (f *folder) config() *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID, c.LogOutput, c.LogLevel, c.ShutdownOnRemove = raft.ServerID(f.id), raftfix.LogWriter{Log: f.options.Log}, "WARN", false
	c.LeaderLeaseTimeout = c.HeartbeatTimeout
	c.TrailingLogs, c.MaxAppendEntries = 64, 8 // entries can have megabytes
	return c
}

func (f *folder) self() raft.ServerAddress { return raftAddress(f.id, f.options.Address) }

func (f *folder) alone() raft.Configuration {
	return raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(f.id), Address: f.self()}}}
}

func (f *folder) unconnected() raft.Transport {
	_, t := raft.NewInmemTransport(f.self())
	return t
}

// Restore fills an empty folder from a backup.
func Restore(o Options, backup []byte) error {
	r, err := decode(backup)
	if err != nil {
		return fmt.Errorf("read the backup: %w", err)
	}
	f, err := openFolder(o)
	if err != nil {
		return err
	}
	defer f.db.Close() //nolint:errcheck // every write is synced
	if last, _ := f.db.LastIndex(); last > 0 || f.snapshots.Index() > 0 {
		return fmt.Errorf("%s isn't empty: move it away first", o.Dir)
	}
	if err := f.setGroup(f.id); err != nil {
		return err
	}
	sink, err := f.snapshots.Create(raft.SnapshotVersionMax, 1, 1, f.alone(), 1, f.unconnected())
	if err != nil {
		return err
	}
	return new(content).with(r).Persist(sink)
}

// Recover makes a stopped scheduler the only member of a new group, with everything in its log. It refuses if that does harm.
func Recover(ctx context.Context, o Options) error {
	f, err := openFolder(o)
	if err != nil {
		return err
	}
	defer f.db.Close() //nolint:errcheck // every write is synced
	if f.group() == "" {
		return fmt.Errorf("%s is empty: use another scheduler, or restore a backup", o.Dir)
	}
	last, _ := f.db.LastIndex() // RecoverCluster reports errors
	left := 1
	for _, p := range f.survey(ctx, o.Peers) {
		if p.Group != f.group() {
			continue
		}
		if left++; left > len(o.Peers)/2 {
			return errors.New("the majority isn't lost: start this scheduler again")
		}
		if p.Applied > max(last, f.snapshots.Index()) {
			return fmt.Errorf("the scheduler at %s has newer data: recover that one", p.address)
		}
	}
	if err := f.setGroup(rand.Text()); err != nil { // if the others come back, they are strangers
		return err
	}
	return raft.RecoverCluster(f.config(), newFSM(), f.db, f.db, f.snapshots, f.unconnected(), f.alone())
}
