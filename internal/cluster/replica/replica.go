// Package replica is a daemon's copy of the shared documents. The copy is also on disk, so a daemon can start with the last version even
// if no master answers. A master fills its copy from the registry, an agent from its link, and a job scheduler from the masters' API.
//
// It imports the SDK, and nothing of the host.
package replica

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// The documents that Mezzo itself interprets.
var (
	// Logins has the users, with the hashes of their secrets. It stays on the masters.
	Logins = document.Key{Owner: document.Host, Name: "logins"}
	// Teams has the administrators and the teams, for the masters, the job schedulers and all authorizers.
	Teams = document.Key{Owner: document.Host, Name: "teams"}
	// Schedulers has the addresses of the job schedulers. The schedulers use it to form their Raft group.
	Schedulers = document.Key{Owner: document.Host, Name: "schedulers"}
	// ClusterFile has the settings and plugins of all machines. Every daemon can read it, so it has no secrets.
	ClusterFile = document.Key{Owner: document.Host, Name: "cluster"}
	// ClusterHistory has the earlier revisions of the cluster's file. It stays on the masters, and only commands read it.
	ClusterHistory = document.Key{Owner: document.Host, Name: "cluster-history"}
)

// PolicyReleases names an authorizer's document that says which of its shared policies are shipped files.
const PolicyReleases = "history/releases"

// ErrNoLeader means that a change can't reach the leading master now. It may succeed later.
var ErrNoLeader = errors.New("no connection to the leading master")

// remembered is the minimum number of changes that a Replica remembers. If a reader falls further behind than the
// Replica remembers, Since returns all matching documents again.
const remembered = 4096

// Replica is a copy of the documents. It is safe for concurrent use.
type Replica struct {
	// storing serializes changes, so that mu isn't held while waiting for the disk.
	storing sync.Mutex
	folder  folder

	mu sync.RWMutex
	// documents holds pointers, because growing a map of large values would dominate the cost of an update.
	documents map[document.Key]*document.Document
	// recent lists the keys of the most recently changed documents. mark identifies the state after the last change.
	recent  []document.Key
	mark    Mark
	changed chan struct{}
	writer  document.Writer
}

// Mark identifies a state of a Replica. A reader that has nothing yet passes the zero Mark.
type Mark uint64

// Open loads the replica from dir, which is created when the first document is stored. If dir is "", the replica is only in memory.
func Open(dir string) (*Replica, error) {
	documents, err := folder(dir).read()
	return &Replica{folder: folder(dir), documents: documents, mark: 1, changed: make(chan struct{})}, err
}

// Get returns a document, or the zero Document if there is none.
func (r *Replica) Get(key document.Key) document.Document {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if d := r.documents[key]; d != nil {
		return *d
	}
	return document.Document{}
}

// All returns all documents, sorted by key.
func (r *Replica) All() []document.Document {
	u, _, _ := r.Since(0, func(document.Key) bool { return true })
	return u.Put
}

// Since returns the changes to matching documents after mark, and the mark for the next call. The returned channel is
// closed the next time any document changes.
func (r *Replica) Since(mark Mark, match func(document.Key) bool) (_ document.Update, next Mark, changed <-chan struct{}) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	u := document.Update{Complete: mark == 0 || r.mark-mark > Mark(len(r.recent))}
	keys := maps.Keys(r.documents)
	if !u.Complete {
		keys = slices.Values(r.recent[Mark(len(r.recent))-(r.mark-mark):])
	}
	var matching []document.Key
	for key := range keys {
		if match(key) {
			matching = append(matching, key)
		}
	}
	slices.SortFunc(matching, compareKeys)
	for _, key := range slices.Compact(matching) {
		if d, found := r.documents[key]; found {
			u.Put = append(u.Put, *d)
		} else {
			u.Removed = append(u.Removed, key)
		}
	}
	return u, r.mark, r.changed
}

// compareKeys orders keys by OWNER/NAME. It avoids building those strings if the owners are equal.
func compareKeys(a, b document.Key) int {
	if a.Owner == b.Owner {
		return strings.Compare(a.Name, b.Name)
	}
	return strings.Compare(a.String(), b.String())
}

// Watch calls the callback with all matching documents, and then with every change to them, until ctx ends or the
// callback fails. A slow callback skips versions, so updates never pile up.
func (r *Replica) Watch(ctx context.Context, match func(document.Key) bool, each func(document.Update) error) error {
	for mark := Mark(0); ; {
		u, next, changed := r.Since(mark, match)
		if !u.Empty() {
			if err := each(u); err != nil {
				return err
			}
		}
		select {
		case <-changed:
			mark = next
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Apply stores an update from the masters. It accepts older versions too, because restoring a backup makes versions go
// back. If the disk write fails, Apply returns the error, but readers still get the update.
func (r *Replica) Apply(u document.Update) error {
	r.storing.Lock()
	defer r.storing.Unlock()
	u = r.difference(u)
	if u.Empty() {
		return nil
	}
	err := r.folder.write(u)
	r.publish(u)
	return err
}

// difference returns the part of an update that changes something. Complete is never set in the result.
func (r *Replica) difference(u document.Update) (changes document.Update) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	same := func(d document.Document) bool {
		old := r.documents[d.Key]
		return old != nil && old.Version == d.Version && old.Audience == d.Audience && bytes.Equal(old.Data, d.Data)
	}
	if changes.Put = u.Put; slices.ContainsFunc(u.Put, same) {
		changes.Put = slices.DeleteFunc(slices.Clone(u.Put), same)
	}
	if u.Complete {
		u.Removed = slices.Collect(maps.Keys(r.documents))
	}
	if len(u.Removed) == 0 {
		return changes
	}
	kept := map[document.Key]bool{}
	for _, d := range u.Put {
		kept[d.Key] = true
	}
	for _, key := range u.Removed {
		if _, found := r.documents[key]; found && !kept[key] {
			changes.Removed = append(changes.Removed, key)
		}
	}
	return changes
}

func (r *Replica) publish(u document.Update) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.recent) > 2*remembered {
		r.recent = slices.Clone(r.recent[len(r.recent)-remembered:])
	}
	r.recent = slices.Grow(r.recent, len(u.Put)+len(u.Removed))
	for _, d := range u.Put {
		r.documents[d.Key] = &d
		r.recent = append(r.recent, d.Key)
	}
	for _, key := range u.Removed {
		delete(r.documents, key)
		r.recent = append(r.recent, key)
	}
	r.mark += Mark(len(u.Put) + len(u.Removed))
	close(r.changed)
	r.changed = make(chan struct{})
}

// WriteTo sets the writer that sends changes to the leading master. Until a writer is set, Write returns ErrNoLeader.
func (r *Replica) WriteTo(w document.Writer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.writer = w
}

// Write implements document.Writer. It sends the changes to the masters. They reach this copy later, as an update.
func (r *Replica) Write(ctx context.Context, changes ...document.Change) (uint64, error) {
	r.mu.RLock()
	w := r.writer
	r.mu.RUnlock()
	if w == nil {
		return 0, ErrNoLeader
	}
	return w.Write(ctx, changes...)
}
