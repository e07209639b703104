package store

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// format is the version of records. Raise it if an older release would misread them.
const format = 7

// Format is the format that this release writes.
const Format = format

// A snapshot is taken after snapshotBytes. Small entries count smallWeight times, because the database keeps them mapped.
const snapshotBytes, smallWeight = 64 << 20, 8

// After a restart, all teams wait while the log is replayed. So a snapshot is also taken when the log's replayCost exceeds both leastCost and half
// the size of the last snapshot. Without the second condition, a team could make a large store write snapshots nonstop.
const leastCost = 16 << 20

// record is an entry of the log, a snapshot or a backup.
type record struct {
	Format int `json:"mezzo_jobs"`
	// Term is the only one in which an entry counts. A leader may be elected again before it has noticed that it was deposed.
	Term   uint64                `json:"term,omitempty"`
	Leader leader                `json:"leader,omitzero"`
	Teams  map[string]job.Change `json:"teams,omitempty"`
}

type leader struct {
	ID  string `json:"id"`
	API string `json:"api"`
}

func decode(data []byte) (r record, err error) {
	if err = json.Unmarshal(data, &r); err == nil && (r.Format < 1 || r.Format > format) {
		err = fmt.Errorf("it has format %d, but this release of the job scheduler reads formats 1 to %d", r.Format, format)
	}
	return r, err
}

// content is what the store has at one moment.
type content struct {
	leader leader
	teams  map[string]*job.State
	// outdated is closed when there is a newer one.
	outdated chan struct{}
}

func (c *content) with(r record) *content {
	next := &content{cmp.Or(r.Leader, c.leader), map[string]*job.State{}, make(chan struct{})}
	maps.Copy(next.teams, c.teams)
	for team, change := range r.Teams {
		next.teams[team] = c.state(team).Apply(change)
	}
	return next
}

func (c *content) state(team string) *job.State {
	if s := c.teams[team]; s != nil {
		return s
	}
	return job.NewState()
}

func (c *content) write(w io.Writer) error {
	r := record{Format: format, Leader: c.leader, Teams: map[string]job.Change{}}
	for team, s := range c.teams {
		r.Teams[team] = s.Export()
	}
	buffered := bufio.NewWriter(w)
	return cmp.Or(r.encode(func(piece []byte) { _, _ = buffered.Write(piece) }), buffered.Flush()) // Flush returns the first error
}

// Persist implements raft.FSMSnapshot.
func (c *content) Persist(sink raft.SnapshotSink) error {
	if err := c.write(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// Release implements raft.FSMSnapshot.
func (c *content) Release() {}

// fsm applies the log.
type fsm struct {
	current atomic.Pointer[content]
	// applied is the index of the last entry that has changed current.
	applied atomic.Uint64
	// broken is set, and sent to failed, if an entry can't be read. Later entries would then apply to the wrong state.
	broken error
	failed chan error
	// grown signals that a snapshot is due. bytes and cost are what the log has gained since the last signal.
	grown       chan struct{}
	bytes, cost int
	// snapshotSize returns the size of the latest snapshot.
	snapshotSize func() int64
	// own holds the records that this scheduler is committing, keyed by the address of their encoding's first byte.
	own sync.Map
}

func newFSM() *fsm {
	f := &fsm{failed: make(chan error, 1), grown: make(chan struct{}, 1), snapshotSize: func() int64 { return 0 }}
	f.current.Store(new(content).with(record{}))
	return f
}

// State returns a team's state, and a channel that is closed when it may have changed.
func (f *fsm) State(team string) (*job.State, <-chan struct{}) {
	c := f.current.Load()
	return c.state(team), c.outdated
}

// AwaitChange returns when a team's state is no longer the given one, or ctx has ended.
func (f *fsm) AwaitChange(ctx context.Context, team string, known *job.State) {
	for now, outdated := f.State(team); now == known; now, outdated = f.State(team) {
		select {
		case <-outdated:
		case <-ctx.Done():
			return
		}
	}
}

// States returns the states of all teams that have ever stored something, by their names. Callers must not modify the map.
func (f *fsm) States() map[string]*job.State { return f.current.Load().teams }

// Apply implements raft.FSM. It returns nil or an error.
func (f *fsm) Apply(l *raft.Log) any {
	r, err := f.read(l.Data)
	if err != nil && f.broken == nil {
		f.broken = fmt.Errorf("read entry %d of the store: %w", l.Index, err)
		f.failed <- f.broken
	}
	if f.broken != nil || r.Term != l.Term {
		return ErrNotLeader
	}
	close(f.current.Swap(f.current.Load().with(r)).outdated)
	f.applied.Store(l.Index)
	f.count(l.Data)
	return nil
}

// count adds an entry to what the log has gained, and signals if a snapshot is due.
func (f *fsm) count(data []byte) {
	weight := 1
	if len(data) <= largeEntry {
		weight = smallWeight
	}
	f.bytes += weight * len(data)
	f.cost += replayCost(data)
	if due := f.bytes > snapshotBytes || int64(f.cost) > max(leastCost, f.snapshotSize()/2); due && len(f.grown) == 0 {
		f.bytes, f.cost = 0, 0
		f.grown <- struct{}{}
	}
}

// replayCost estimates how long it takes to decode and apply an entry. A byte of plain text costs 1.
func replayCost(data []byte) int {
	// Even a tiny entry can copy a team's secrets, or a job's list of instances.
	const perEntry, perValue = 4 << 10, 64
	cost, quoted := perEntry+len(data), false
	for n := 0; n < len(data); n++ {
		switch c := data[n]; {
		case c == '\\':
			n++
		case c == '"':
			quoted = !quoted
		case c == ',' && !quoted:
			cost += perValue
		}
	}
	return cost
}

// read returns the record in an entry. On the leader, that is the original: a decoded copy would double the memory for each team.
func (f *fsm) read(data []byte) (record, error) {
	if len(data) > 0 {
		own, _ := f.own.Load(&data[0])
		if r, found := own.(record); found {
			return r, nil
		}
	}
	return decode(data)
}

// Snapshot implements raft.FSM.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) { return f.current.Load(), f.broken }

// Restore implements raft.FSM.
func (f *fsm) Restore(snapshot io.ReadCloser) error {
	data, err := io.ReadAll(snapshot)
	if err != nil {
		return err
	}
	r, err := decode(data)
	if err == nil {
		close(f.current.Swap(new(content).with(r)).outdated)
	}
	return err
}
