package raftstore

import (
	"encoding/binary"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// fsm applies committed operations to the registry's state. Raft calls Apply and Restore from one goroutine; the lock
// protects readers.
type fsm struct {
	mu    sync.Mutex
	state *registry.State
	// broken is set if an operation couldn't be read. The state is then incomplete.
	broken error
	// grown signals that a snapshot is due. logged is how many bytes the log has gained since the last signal.
	logged int
	grown  chan struct{}
	// generation counts the changes of the documents and the secret, and shareable signals them.
	generation uint64
	shareable  chan struct{}
}

// A snapshot is due when the log has gained leastLogged bytes, and half as many as the snapshot will have. Each entry counts as
// entryOverhead more than its data.
const leastLogged, entryOverhead = 2 << 20, 100

// A snapshot with a draft would contain the maintenance schedule twice. So it waits for up to draftLogged bytes, enough for the rest of a large change.
const draftLogged = 16 << 20

func newFSM() *fsm {
	return &fsm{state: registry.NewState(), grown: make(chan struct{}, 1), generation: 1, shareable: make(chan struct{}, 1)}
}

// applied is the result of an operation.
type applied struct {
	// term is Raft's term when the operation was added to the log.
	term uint64
	// err is the error of registry.State.Apply, which is the same on every master.
	err error
	// version is the version that a write has given its documents.
	version uint64
}

// Apply implements raft.FSM. It returns an applied.
func (f *fsm) Apply(l *raft.Log) any {
	if epoch, _ := binary.Uvarint(l.Extensions); epoch != 0 && epoch != l.Term {
		return applied{term: l.Term, err: ErrNotLeader}
	}
	op, err := registry.DecodeOp(l.Data)
	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil {
		// Without this operation, the state would differ from that of other masters.
		f.broken = fmt.Errorf("registry entry %d: %w", l.Index, err)
		return applied{term: l.Term, err: f.broken}
	}
	result := applied{term: l.Term, err: f.state.Apply(op)}
	switch op := op.(type) {
	case registry.WriteDocuments:
		result.version = f.state.Documents.Written(op.ID)
		f.signalSharing()
	case registry.PutSecret:
		f.signalSharing()
	}
	if f.logged += entryOverhead + len(l.Data); f.snapshotDue() && len(f.grown) == 0 {
		f.logged = 0
		f.grown <- struct{}{}
	}
	return result
}

// signalSharing notes that the documents or the secret may have changed. The caller holds the lock.
func (f *fsm) signalSharing() {
	f.generation++
	if len(f.shareable) == 0 {
		f.shareable <- struct{}{}
	}
}

func (f *fsm) snapshotDue() bool {
	if f.state.Draft != nil && f.logged < draftLogged {
		return false
	}
	return f.logged > max(leastLogged, f.state.Size()/2)
}

// Snapshot implements raft.FSM.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	s, err := f.copy()
	return &fsmSnapshot{state: s}, err
}

// Restore implements raft.FSM.
func (f *fsm) Restore(r io.ReadCloser) error {
	defer r.Close()
	data, err := io.ReadAll(r)
	if err != nil {
		return fmt.Errorf("read registry snapshot: %w", err)
	}
	s, err := registry.DecodeSnapshot(data)
	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil {
		f.broken = err
		return err
	}
	f.state = s.State
	f.signalSharing()
	return nil
}

// problem returns why the state is incomplete, or nil.
func (f *fsm) problem() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.broken
}

// copy returns a copy of the current state, or an error if the state is incomplete.
func (f *fsm) copy() (*registry.State, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.broken != nil {
		return nil, f.broken
	}
	return f.state.Clone(), nil
}

// member returns a master's entry.
func (f *fsm) member(id string) (m registry.Member, known bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	m, known = f.state.Members[id]
	return m, known
}

func (f *fsm) secret() []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state.Secret
}

// size returns the encoded size of the current state.
func (f *fsm) size() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state.Size()
}

// documentVersion returns the version of the latest write.
func (f *fsm) documentVersion() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state.Documents.Version
}

// check returns the error that a write would have now.
func (f *fsm) check(op registry.WriteDocuments) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return op.Check(f.state)
}

// shared is the part of the state that every master passes on.
type shared struct {
	generation, version uint64
	documents           []document.Document
	secret              []byte
}

// sharedSince returns the documents and the secret, unless they're the same as in a generation, or the state is incomplete.
func (f *fsm) sharedSince(generation uint64) (_ shared, changed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.generation == generation || f.broken != nil {
		return shared{}, false
	}
	return shared{generation: f.generation, version: f.state.Documents.Version, documents: f.state.Documents.List(), secret: f.state.Secret}, true
}

type fsmSnapshot struct{ state *registry.State }

// Persist implements raft.FSMSnapshot.
func (s *fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	data, err := registry.Snapshot{Release: version.Mezzo(), State: s.state}.Encode()
	if err == nil {
		_, err = sink.Write(data)
	}
	if err != nil {
		_ = sink.Cancel() // err is more useful
		return fmt.Errorf("write registry snapshot: %w", err)
	}
	return sink.Close()
}

// Release implements raft.FSMSnapshot.
func (s *fsmSnapshot) Release() {}
