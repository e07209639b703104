package raftstore

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"
	"uuid"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/mezzo-cluster/mezzo/host/internal/bolt"
	"github.com/mezzo-cluster/mezzo/internal/cluster/raftfix"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
)

// The names of the files in a registry's folder, and of the values next to the log. Raft has chosen the last three.
const (
	logName      = "raft.db"
	serverIDName = "server-id"

	clusterKey       = "MezzoCluster"
	termKey          = "CurrentTerm"
	voteTermKey      = "LastVoteTerm"
	voteCandidateKey = "LastVoteCand"
)

// folder is a master's copy of the registry on disk. It is locked while it's open.
type folder struct {
	dir   string
	id    string
	db    disk
	snaps *raftfix.Snapshots
	log   *slog.Logger
	// used is set if there is a log. lost is set if there is none, but a master has used the folder before.
	used, lost bool
}

// Exists reports whether a master has used a folder.
func Exists(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, logName))
	return err == nil
}

// openFolder opens or creates a folder. The caller closes its db.
func openFolder(o Options) (_ *folder, err error) {
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("create registry folder: %w", err)
	}
	db, err := openLog(filepath.Join(o.Dir, logName))
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = db.Close()
		}
	}()
	f := &folder{dir: o.Dir, log: o.Log, db: newDisk(db, o.StoreTimeout)}
	if f.id, f.lost, err = serverID(o.Dir); err != nil {
		return nil, err
	}
	if f.snaps, err = raftfix.OpenSnapshots(o.Dir, f.db, o.Log); err != nil {
		return nil, err
	}
	last, err := db.LastIndex()
	if err != nil {
		return nil, fmt.Errorf("read registry log: %w", err)
	}
	vote, _ := db.GetUint64([]byte(voteTermKey))         // it is missing at first
	f.used = last > 0 || f.snaps.Index() > 0 || vote > 0 // a term alone is what an interrupted start leaves
	if f.lost = f.lost && !f.used && f.cluster() == ""; f.lost {
		f.id = uuid.New().String() // others rely on what the old ID has promised
		err = writeSynced(filepath.Join(o.Dir, serverIDName), f.id+"\n")
	}
	return f, err
}

// cluster returns the ID of the cluster that the folder belongs to, or "".
func (f *folder) cluster() string {
	id, _ := f.db.Get([]byte(clusterKey)) // it is missing at first
	return string(id)
}

func (f *folder) setCluster(id string) error { return f.db.Set([]byte(clusterKey), []byte(id)) }

// config returns Raft's settings, except for the timeouts.
func (f *folder) config() *raft.Config {
	conf := raftfix.Config(f.id, f.log, "INFO")
	// Don't make a commit wait for the previous one. Raft then writes all queued operations with one sync.
	conf.BatchApplyCh, conf.MaxAppendEntries, conf.CommitTimeout = true, 512, 100*time.Millisecond
	conf.SnapshotThreshold, conf.TrailingLogs, conf.SnapshotInterval = 1024, 1024, 30*time.Second
	return conf
}

// unconnected returns a transport that reaches nobody.
func (f *folder) unconnected() *raft.InmemTransport {
	_, t := raft.NewInmemTransport(raft.ServerAddress(f.id))
	return t
}

// self returns the folder's master as a voter at a host:port, which may be empty.
func (f *folder) self(address string) raft.Server {
	return raft.Server{ID: raft.ServerID(f.id), Address: raftfix.Address(f.id, address)}
}

// stored returns the members that the folder lists.
func (f *folder) stored() (_ []raft.Server, err error) {
	var c raft.Configuration
	state := newFSM()
	err = f.db.guard(func() (err error) {
		c, err = raft.GetConfiguration(f.config(), state, f.db, f.db, f.snaps, f.unconnected())
		return err
	})
	if err = cmp.Or(state.problem(), err); err != nil {
		return nil, fmt.Errorf("read registry in %s: %w", f.dir, err)
	}
	return c.Servers, nil
}

// bootstrap writes the first entry of a new cluster.
func (f *folder) bootstrap(members ...raft.Server) error {
	return f.db.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(raft.Configuration{Servers: members})})
}

// term returns the latest term that the folder's master has seen.
func (f *folder) term() uint64 {
	term, _ := f.db.GetUint64([]byte(termKey)) // it is missing at first
	return term
}

// skipTerms raises Raft's term to least, and to the current time in milliseconds. Agents ignore masters from earlier epochs. With
// the time, they also accept a master whose registry was lost.
func (f *folder) skipTerms(least uint64) error {
	now := uint64(max(0, time.Now().UnixMilli())) //nolint:gosec // not negative
	return f.db.write(func() error { return f.db.BoltStore.SetUint64([]byte(termKey), max(f.term(), least, now)) })
}

// prepare checks that a master can use the folder with this host:port for Raft. Without an address, it creates a missing registry.
func (f *folder) prepare(address string) error {
	if !f.used && address == "" {
		if f.lost {
			f.log.Warn("registry was lost: agents and frameworks have to register again", "directory", f.dir)
		}
		if err := f.bootstrap(f.self("")); err != nil {
			return err
		}
	}
	members, err := f.stored()
	if err != nil {
		return err
	}
	if err := f.checkOwner(members, address); err != nil {
		return err
	}
	if len(members) != 1 || string(members[0].ID) != f.id {
		return nil
	}
	if f.cluster() == "" {
		err = f.setCluster(uuid.New().String())
	}
	return cmp.Or(err, f.skipTerms(0))
}

func (f *folder) checkOwner(members []raft.Server, address string) error {
	if address == "" {
		if len(members) != 1 {
			return fmt.Errorf("the registry in %s belongs to a cluster of several masters: set raft_listen, or see `mezzo master recover --help`", f.dir)
		}
		if owner := string(members[0].ID); owner != f.id {
			return fmt.Errorf("the registry in %s belongs to server %s, but this is server %s: write the first ID into %s",
				f.dir, owner, f.id, filepath.Join(f.dir, serverIDName))
		}
		return nil
	}
	for _, m := range members {
		if was := raftfix.HostPort(m.Address); string(m.ID) == f.id && was != "" && was != address {
			return fmt.Errorf("the registry in %s belongs to the master at %s, but this one is at %s: start with an empty data_dir "+
				"and run `mezzo master join`; if the only master has moved, run `mezzo master recover`", f.dir, was, address)
		}
	}
	return nil
}

// serverID reads the member's ID, or creates one if the folder has none.
func serverID(dir string) (_ string, known bool, err error) {
	path := filepath.Join(dir, serverIDName)
	data, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		id := uuid.New().String()
		return id, false, writeSynced(path, id+"\n")
	}
	if err != nil {
		return "", false, fmt.Errorf("read server id: %w", err)
	}
	id, err := uuid.Parse(strings.TrimSpace(string(data)))
	if err != nil {
		return "", false, fmt.Errorf("read server id in %s: %w", path, err)
	}
	return id.String(), true, nil
}

func writeSynced(path, text string) error {
	if err := atomicfile.Write(path, []byte(text), 0o600); err != nil {
		return fmt.Errorf("write server id: %w", err)
	}
	return nil
}

func openLog(path string) (*raftboltdb.BoltStore, error) {
	if err := bolt.Check(path); err != nil {
		return nil, fmt.Errorf("%w: empty data_dir, and then join the other masters or restore a backup; without either, agents and frameworks have to register again", err)
	}
	db, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{Timeout: time.Second}})
	if errors.Is(err, bbolt.ErrTimeout) {
		return nil, fmt.Errorf("open registry log %s: another process uses it; is a master with the same data_dir running?", path)
	}
	if err != nil {
		return nil, fmt.Errorf("open registry log %s: %w", path, err)
	}
	return db, nil
}
