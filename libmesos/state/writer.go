package state

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/go-zookeeper/zk"
)

var errFenced = errors.New("another writer has taken over the log")

// Writer changes a log until another writer is elected. It is safe for concurrent use.
//
// A change that returns an error may still have been applied. The writer then can't know where the log ends, and refuses further changes.
type Writer struct {
	log  *Log
	term int32

	mu       sync.Mutex
	bounds   Bounds
	revision int32 // the ZooKeeper version of the bounds node
	failure  error
}

// Elect returns a new writer, and fences all earlier ones. It creates the log if there is none.
func (l *Log) Elect(ctx context.Context) (*Writer, error) {
	if err := l.create(ctx); err != nil {
		return nil, err
	}
	// Increment the term unconditionally, in its own node, so that a busy writer can't block its successor's election.
	var stat *zk.Stat
	if err := l.zk.repeat(ctx, func() (err error) {
		stat, err = l.zk.conn.Set(l.zk.path(writerNode), []byte{}, -1)
		return err
	}); err != nil {
		return nil, err
	}
	b, r, err := l.bounds(ctx)
	if err != nil {
		return nil, err
	} else if r == nil {
		return nil, l.damaged(boundsNode)
	}
	return &Writer{log: l, term: stat.Version, bounds: b, revision: r.revision}, nil
}

func (l *Log) create(ctx context.Context) error {
	for {
		_, r, err := l.bounds(ctx)
		if err != nil {
			return err
		} else if r != nil {
			return l.replica.setMark(l.zk.Node)
		}
		// Create the bounds node last, because its presence means that the log exists.
		if err = l.zk.swap(ctx, writerNode, nil, []byte{}); err == nil || errors.Is(err, errConflict) {
			_, err = l.zk.conn.Multi(&zk.CheckVersionRequest{Path: l.zk.path(writerNode), Version: -1}, l.newNode(boundsNode, encodeNode(0, 0, nil)))
		}
		if err != nil && !disconnected(err) && !isAny(err, zk.ErrNodeExists, zk.ErrNoNode) {
			return err
		}
	}
}

func (l *Log) newNode(name string, data []byte) *zk.CreateRequest {
	return &zk.CreateRequest{Path: l.zk.path(name), Data: data, Acl: l.zk.acl}
}

// Append adds an entry. It returns the entry's position once a majority of ZooKeeper's servers have written the whole entry to disk.
func (w *Writer) Append(ctx context.Context, data []byte) (uint64, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	position, term := w.bounds.End+1, uint64(uint32(w.term))
	first, chunks := data[:min(len(data), chunkSize)], uint64(1)
	for chunk := range slices.Chunk(data[len(first):], chunkSize) {
		if err := w.commit(ctx, w.bounds, chunkNode(position, term, chunks), chunk); err != nil {
			return 0, err
		}
		chunks++
	}
	return position, w.commit(ctx, Bounds{w.bounds.Begin, position}, entryNode(position), encodeNode(term, chunks, first))
}

// Truncate drops the entries before a position. As in Mesos, the truncation uses up a position, which Truncate returns.
func (w *Writer) Truncate(ctx context.Context, to uint64) (uint64, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	position := w.bounds.End + 1
	if to > position {
		return 0, fmt.Errorf("position %d is past the end of the log, which is at %d", to, w.bounds.End)
	}
	err := w.commit(ctx, Bounds{max(w.bounds.Begin, to), position}, entryNode(position), encodeNode(uint64(uint32(w.term)), 0, nil))
	if err == nil {
		go w.log.sweep(w.bounds.Begin)
	}
	return position, err
}

// commit creates a node and sets the bounds in one transaction. Its retries are idempotent. It fails if the writer's term is over.
func (w *Writer) commit(ctx context.Context, b Bounds, name string, data []byte) error {
	if w.failure != nil {
		return w.failure
	}
	z, unanswered := w.log.zk, false
	err := z.repeat(ctx, func() error {
		results, err := z.conn.Multi(&zk.CheckVersionRequest{Path: z.path(writerNode), Version: w.term},
			&zk.SetDataRequest{Path: z.path(boundsNode), Data: encodeNode(b.Begin, b.End, nil), Version: w.revision}, w.log.newNode(name, data))
		switch {
		case len(results) > 0 && errors.Is(results[0].Error, zk.ErrBadVersion):
			return errFenced
		case unanswered && errors.Is(err, zk.ErrBadVersion): // the term is still ours, so an earlier attempt must have succeeded
			return nil
		}
		unanswered = true
		return err
	})
	if err != nil {
		w.failure = fmt.Errorf("this writer has failed before: %w", err)
		return err
	}
	w.bounds = b
	w.revision++
	return nil
}
