package raftfix

import (
	"cmp"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Snapshots stores snapshots, and removes the entries of the log that one of them contradicts. Raft would keep those, and as a
// leader send them to others (hashicorp/raft#697).
type Snapshots struct {
	raft.SnapshotStore

	log   raft.LogStore
	index atomic.Uint64
	term  atomic.Uint64
	size  atomic.Int64
	mu    sync.Mutex // for settle
}

// OpenSnapshots opens the snapshots in a folder. Call it before Raft starts.
func OpenSnapshots(dir string, db raft.LogStore, log *slog.Logger) (*Snapshots, error) {
	files, err := raft.NewFileSnapshotStore(dir, 1, LogWriter{log})
	s := &Snapshots{SnapshotStore: files, log: db}
	if err == nil {
		err = cmp.Or(s.settle(), s.dropOutdated())
	}
	if err != nil {
		return nil, fmt.Errorf("open snapshots: %w", err)
	}
	return s, nil
}

// Index returns the last index that a snapshot covers.
func (s *Snapshots) Index() uint64 { return s.index.Load() }

// LogEnd identifies the last entry that a member has stored, even if the member hasn't applied it yet.
type LogEnd struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
}

// After reports whether a log is more up to date than another, as Raft's elections decide that.
func (e LogEnd) After(other LogEnd) bool {
	return cmp.Or(cmp.Compare(e.Term, other.Term), cmp.Compare(e.Index, other.Index)) > 0
}

// LogEnd returns the end of the log, or that of the latest snapshot if no readable entry follows it.
func (s *Snapshots) LogEnd() LogEnd {
	var entry raft.Log
	if last, _ := s.log.LastIndex(); last > s.Index() && s.log.GetLog(last, &entry) == nil {
		return LogEnd{entry.Term, entry.Index}
	}
	return LogEnd{s.term.Load(), s.Index()}
}

// Size returns the size of the latest snapshot in bytes, or 0.
func (s *Snapshots) Size() int64 { return s.size.Load() }

// Create implements raft.SnapshotStore.
func (s *Snapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(v, index, term, c, at, t)
	return settlingSink{sink, s}, err
}

// settle removes the log up to the latest snapshot, unless it leads to that snapshot. The leader overwrites the rest.
func (s *Snapshots) settle() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	all, err := s.List()
	if err != nil || len(all) == 0 {
		return err
	}
	latest, entry := all[0], raft.Log{}
	s.index.Store(latest.Index)
	s.term.Store(latest.Term)
	s.size.Store(latest.Size)
	if s.log.GetLog(latest.Index, &entry) == nil && entry.Term == latest.Term {
		return nil
	}
	return s.log.DeleteRange(0, latest.Index)
}

// dropOutdated removes entries that follow the latest snapshot but are older. Raft must not be running: it remembers its last entry.
func (s *Snapshots) dropOutdated() error {
	all, err := s.List()
	var next raft.Log
	if err != nil || len(all) == 0 || s.log.GetLog(all[0].Index+1, &next) != nil || next.Term >= all[0].Term {
		return err
	}
	return s.log.DeleteRange(next.Index, math.MaxUint64)
}

type settlingSink struct {
	raft.SnapshotSink

	store *Snapshots
}

// Close implements raft.SnapshotSink.
func (s settlingSink) Close() error {
	if err := s.SnapshotSink.Close(); err != nil {
		return err
	}
	return s.store.settle()
}
