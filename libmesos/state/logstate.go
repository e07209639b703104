package state

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
)

const (
	// nodeCost estimates ZooKeeper's overhead for each node, in bytes.
	nodeCost = 256
	// minGarbage keeps a small state from being compacted all the time.
	minGarbage = 64 << 10
)

// changes is one log entry, stored as JSON. It maps record names to their new data, or to null for removed records.
type changes map[string][]byte

// logStorage keeps all records in memory and writes their changes to a log. As in Mesos, it becomes the log's writer on its first
// operation. If a change fails, logStorage assumes that another writer has taken over, and holds a new election on its next operation.
type logStorage struct {
	log *Log

	mu      sync.Mutex
	writer  *Writer // if nil, the fields below are invalid
	records changes
	live    int // bytes that the current records would take in a compacted log
	logged  int // bytes that the log takes now, including garbage
}

// NewLogState returns a State that keeps its variables in log. Closing the State closes the log.
func NewLogState(log *Log) *State { return &State{&logStorage{log: log}} }

func (l *logStorage) start(ctx context.Context) error {
	if l.writer != nil {
		return nil
	}
	w, err := l.log.Elect(ctx)
	if err != nil {
		return err
	}
	entries, err := l.log.Read(ctx, w.bounds.Begin, w.bounds.End)
	if err != nil {
		return err
	}
	l.records, l.live, l.logged = changes{}, 0, 0
	for _, entry := range entries {
		var c changes
		if json.Unmarshal(entry.Data, &c) != nil {
			return fmt.Errorf("the log's entry at %d is damaged, or another program has written it", entry.Position)
		}
		l.apply(c)
	}
	l.writer = w
	return nil
}

func (l *logStorage) apply(c changes) {
	for name, data := range c {
		if old, ok := l.records[name]; ok {
			l.live -= len(old) + nodeCost
			delete(l.records, name)
		}
		if data != nil {
			l.live += len(data) + nodeCost
			l.records[name] = data
		}
		l.logged += len(data) + nodeCost
	}
}

func (l *logStorage) read(ctx context.Context, name string) (*record, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.start(ctx); err != nil || l.records[name] == nil {
		return nil, err
	}
	return &record{data: l.records[name]}, nil
}

func (l *logStorage) names(ctx context.Context) ([]string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.start(ctx); err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(l.records)), nil
}

func (l *logStorage) swap(ctx context.Context, name string, old *record, data []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if current := l.records[name]; l.writer == nil || (current == nil) != (old == nil) || old != nil && !bytes.Equal(current, old.data) {
		return errConflict
	}
	c := changes{name: data}
	err := l.compact(ctx)
	if err == nil {
		_, err = l.append(ctx, c)
	}
	if err != nil {
		l.writer = nil
		return err
	}
	l.apply(c)
	return nil
}

// compact replaces the log with a single entry that holds all records, once more than half of the log is garbage.
func (l *logStorage) compact(ctx context.Context) error {
	if l.logged < 2*l.live+minGarbage {
		return nil
	}
	position, err := l.append(ctx, l.records)
	if err == nil {
		_, err = l.writer.Truncate(ctx, position)
		l.logged = l.live
	}
	return err
}

func (l *logStorage) append(ctx context.Context, c changes) (uint64, error) {
	data, err := json.Marshal(c)
	if err != nil {
		return 0, err
	}
	return l.writer.Append(ctx, data)
}

func (l *logStorage) close() { l.log.Close() }
