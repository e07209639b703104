package state

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"strconv"
	"sync"

	"github.com/go-zookeeper/zk"
)

// A log is a ZooKeeper folder with the following nodes. Each number in a node's data is a big-endian uint64.
//
//	writer            empty; its version is the term of the only writer that may change the log
//	bounds            the first and the last position
//	POSITION          the writer's term, the number of chunks (0 for a truncation), and the first chunk
//	POSITION-TERM-N   the other chunks
//
// A writer creates POSITION last, in the transaction that moves the bounds. So an entry appears whole or not at all, and readers never
// come across the chunks that an earlier writer left unfinished. Position 0 has no node: as in Mesos, the first entry is at 1.
const (
	logFolder  = "mezzo-log"
	writerNode = "writer"
	boundsNode = "bounds"

	chunkSize      = 512 << 10 // well below ZooKeeper's limit for a request
	deletesAtOnce  = 256
	positionDigits = 20
)

// Log is Mesos's replicated log, with ZooKeeper's servers as the replicas. It is safe for concurrent use.
//
// Operations block while ZooKeeper is unreachable. They check for cancellation only between requests to ZooKeeper.
type Log struct {
	zk       *zooKeeper
	replica  replica
	logger   *slog.Logger
	sweeping sync.Mutex
}

// Bounds are the first and the last position that can be read.
type Bounds struct{ Begin, End uint64 }

// Entry is a record that was appended to the log.
type Entry struct {
	Position uint64
	Data     []byte
}

// OpenLog connects to ZooKeeper in the background. It fails if Mesos has written its own replica of a log to the given folder.
func OpenLog(c ZooKeeper, folder string, logger *slog.Logger) (*Log, error) {
	r := replica(folder)
	if err := r.open(); err != nil {
		return nil, fmt.Errorf("open the log's folder %q: %w", folder, err)
	}
	c.Node = path.Join(c.Node, logFolder)
	z, err := connect(c, logger)
	if err != nil {
		return nil, err
	}
	return &Log{zk: z, replica: r, logger: logger}, nil
}

// Close releases the connection.
func (l *Log) Close() { l.zk.close() }

// Bounds returns the log's current bounds, which include every entry that a writer has acknowledged.
func (l *Log) Bounds(ctx context.Context) (Bounds, error) {
	b, _, err := l.bounds(ctx)
	return b, err
}

// bounds is like Bounds, but also returns the ZooKeeper node that stores them. The node is nil for a new log.
func (l *Log) bounds(ctx context.Context) (Bounds, *record, error) {
	existed := l.replica.marked()
	r, err := l.zk.read(ctx, boundsNode)
	switch {
	case err != nil:
		return Bounds{}, nil, err
	case r != nil:
		begin, end, _, err := l.decode(boundsNode, r)
		return Bounds{begin, end}, r, err
	case existed:
		return Bounds{}, nil, fmt.Errorf("ZooKeeper has lost the log at %s; restore it, or remove %s to start with an empty log",
			l.zk.Node, l.replica.mark())
	}
	return Bounds{}, nil, l.refuseMesos(ctx)
}

// refuseMesos returns an error if Mesos replicas are registered in ZooKeeper. They hold the real log, even if this machine has no copy.
func (l *Log) refuseMesos(ctx context.Context) error {
	group := path.Dir(l.zk.Node)
	return l.zk.retry(ctx, func() error {
		members, _, err := l.zk.conn.Children(group)
		for _, name := range members {
			if _, err := strconv.ParseUint(name, 10, 32); err == nil {
				return fmt.Errorf("replicas of Mesos's log are running at %s; %s", group, moveLog)
			}
		}
		return err
	})
}

// Read returns the entries in an inclusive range of positions. There can be gaps, because a truncation uses up a position.
func (l *Log) Read(ctx context.Context, from, to uint64) (entries []Entry, err error) {
	if err := l.checkRange(ctx, from, to); err != nil {
		return nil, err
	}
	for position := max(from, 1); position <= to; position++ {
		data, ok, err := l.read(ctx, position)
		if err != nil {
			if truncated := l.checkRange(ctx, from, to); truncated != nil {
				return nil, truncated
			}
			return nil, err
		} else if ok {
			entries = append(entries, Entry{position, data})
		}
	}
	return entries, nil
}

func (l *Log) checkRange(ctx context.Context, from, to uint64) error {
	switch b, err := l.Bounds(ctx); {
	case err != nil:
		return err
	case to < from:
		return fmt.Errorf("the range from %d to %d is backward", from, to)
	case from < b.Begin:
		return fmt.Errorf("position %d was truncated; the log begins at %d", from, b.Begin)
	case to > b.End:
		return fmt.Errorf("position %d is past the end of the log, which is at %d", to, b.End)
	}
	return nil
}

func (l *Log) read(ctx context.Context, position uint64) (data []byte, ok bool, err error) {
	r, err := l.zk.read(ctx, entryNode(position))
	if err != nil {
		return nil, false, err
	}
	term, chunks, data, err := l.decode(entryNode(position), r)
	if err != nil {
		return nil, false, err
	}
	for n := uint64(1); n < chunks; n++ {
		name := chunkNode(position, term, n)
		if r, err = l.zk.read(ctx, name); err != nil {
			return nil, false, err
		} else if r == nil {
			return nil, false, l.damaged(name)
		}
		data = append(data, r.data...)
	}
	return data, chunks > 0, nil
}

// sweep deletes the nodes before a position. Nodes that it misses are harmless, and are deleted after the next truncation.
func (l *Log) sweep(begin uint64) {
	l.sweeping.Lock()
	defer l.sweeping.Unlock()
	names, _, err := l.zk.conn.Children(l.zk.Node)
	var deletes []any
	for _, name := range names {
		if name < entryNode(begin) { // this skips the writer and bounds nodes, because letters sort after digits
			deletes = append(deletes, &zk.DeleteRequest{Path: l.zk.path(name), Version: -1})
		}
	}
	for batch := range slices.Chunk(deletes, deletesAtOnce) {
		if _, err = l.zk.conn.Multi(batch...); err != nil {
			break
		}
	}
	if err != nil && !errors.Is(err, zk.ErrNoNode) { // the next writer may have deleted the same nodes already
		l.logger.Warn("truncated entries stay in ZooKeeper until the next truncation", "error", err)
	}
}

func entryNode(position uint64) string { return fmt.Sprintf("%0*d", positionDigits, position) }

func chunkNode(position, term, n uint64) string {
	return fmt.Sprintf("%s-%d-%d", entryNode(position), term, n)
}

// encodeNode encodes either the bounds node or a position's node. The formats are described at the top of this file.
func encodeNode(a, b uint64, rest []byte) []byte {
	return append(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, a), b), rest...)
}

func (l *Log) decode(name string, r *record) (a, b uint64, rest []byte, err error) {
	if r == nil || len(r.data) < 16 {
		return 0, 0, nil, l.damaged(name)
	}
	return binary.BigEndian.Uint64(r.data), binary.BigEndian.Uint64(r.data[8:]), r.data[16:], nil
}

func (l *Log) damaged(name string) error {
	return fmt.Errorf("the log's node %s is missing or damaged", l.zk.path(name))
}
