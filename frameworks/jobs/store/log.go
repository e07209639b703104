package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
)

const (
	// largeEntry is the size of the largest entry that is kept in the database itself.
	largeEntry = 128 << 10
	// An entry whose Extensions field is inFile has its data in a file, named after entryName.
	inFile    = "file"
	entryName = "entry-%d-%d" // the index and the term
)

// database is Raft's log, with large entries in files of their own. To add an entry, bbolt copies up to four earlier ones in memory,
// and then keeps them mapped.
type database struct {
	*raftboltdb.BoltStore

	dir  string
	keys Keys
}

func (d *database) pathOf(l *raft.Log) string {
	return filepath.Join(d.dir, fmt.Sprintf(entryName, l.Index, l.Term))
}

// StoreLog implements raft.LogStore.
func (d *database) StoreLog(l *raft.Log) error { return d.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. A file is on disk before the entry that refers to it.
func (d *database) StoreLogs(logs []*raft.Log) error {
	logs = slices.Clone(logs)
	for n, l := range logs {
		stored := *l
		var err error
		if l.Type == raft.LogCommand {
			stored.Data, err = d.keys.encrypt(l.Data)
		}
		if err == nil && len(stored.Data) > largeEntry {
			err = d.writeFile(d.pathOf(l), stored.Data)
			stored.Data, stored.Extensions = nil, []byte(inFile)
		}
		if logs[n] = &stored; err != nil {
			return fmt.Errorf("store entry %d: %w", l.Index, err)
		}
	}
	return d.BoltStore.StoreLogs(logs)
}

func (d *database) writeFile(path string, data []byte) error {
	next := filepath.Join(d.dir, "next-entry") // Raft stores from one goroutine
	if err := atomicfile.Replace(path, next, data); err != nil {
		return err
	}
	return atomicfile.SyncDir(d.dir)
}

// GetLog implements raft.LogStore.
func (d *database) GetLog(index uint64, l *raft.Log) (err error) {
	if err := d.getStored(index, l); err != nil {
		return err
	}
	if l.Data, err = d.keys.decrypt(l.Data); err != nil {
		return fmt.Errorf("read entry %d: %w", index, err)
	}
	return nil
}

func (d *database) getStored(index uint64, l *raft.Log) (err error) {
	l.Extensions = nil
	if err := d.BoltStore.GetLog(index, l); err != nil || string(l.Extensions) != inFile {
		return err
	}
	l.Extensions = nil
	if l.Data, err = os.ReadFile(d.pathOf(l)); errors.Is(err, os.ErrNotExist) {
		return raft.ErrLogNotFound // it has just been deleted
	}
	return err
}

// DeleteRange implements raft.LogStore. It also removes older files, which a crash can leave.
func (d *database) DeleteRange(from, to uint64) error {
	if err := d.BoltStore.DeleteRange(from, to); err != nil {
		return err
	}
	first, _ := d.FirstIndex()
	files, _ := os.ReadDir(d.dir) // at worst, the next call removes them
	for _, f := range files {
		var index, term uint64
		if _, err := fmt.Sscanf(f.Name(), entryName, &index, &term); err == nil && index < first {
			_ = os.Remove(filepath.Join(d.dir, f.Name()))
		}
	}
	return nil
}
