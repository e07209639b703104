package plugintest

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// Store stands in for the host and the masters in a plugin's unit tests. It holds shared documents, and checks versions and
// rights the same way they do. Pass it to the plugin's constructor as sdk.Host.Documents. It's safe for concurrent use.
type Store struct {
	owner string

	mu        sync.Mutex
	version   uint64
	documents document.Set
	rights    document.Rights

	// delivering guards the fields below, which record what the plugin has received.
	delivering      sync.Mutex
	delivered       document.Set // nil before the first update
	deliveredRights document.Rights
}

// NewStore returns an empty store for one plugin. Pass the plugin's sdk.Host.Instance as the owner. The plugin has no rights yet.
func NewStore(owner string) *Store { return &Store{owner: owner, documents: document.Set{}} }

// Put creates or replaces a document, as if another machine had written it. Its audience is document.Cluster.
func (s *Store) Put(key document.Key, data []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.apply(document.Change{Key: key, Audience: document.Cluster, Data: data})
}

// Delete deletes a document, as if another machine had done so.
func (s *Store) Delete(key document.Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.apply(document.Change{Key: key, Delete: true})
}

// Get returns a document, or the zero Document if there is none.
func (s *Store) Get(key document.Key) document.Document {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.documents[key]
}

// SetRights changes what the plugin may write.
func (s *Store) SetRights(r document.Rights) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rights = r
}

// Write implements document.Writer.
func (s *Store) Write(_ context.Context, changes ...document.Change) (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.rights.Check(s.owner, changes...); err != nil {
		return 0, err
	}
	for _, c := range changes {
		if s.documents[c.Key].Version != c.Replaces {
			return 0, fmt.Errorf("write %s: %w", c.Key, document.ErrConflict)
		}
	}
	s.apply(changes...)
	return s.version, nil
}

func (s *Store) apply(changes ...document.Change) {
	s.version++
	for _, c := range changes {
		if c.Delete {
			delete(s.documents, c.Key)
		} else {
			s.documents[c.Key] = document.Document{Key: c.Key, Version: s.version, Audience: c.Audience, Data: bytes.Clone(c.Data)}
		}
	}
}

// Deliver brings the plugin up to date. The first call sends all documents, and later calls send the changes, including the plugin's
// own writes. An Author also gets its new rights. Nothing is delivered between calls, so a test can let the plugin fall behind.
func (s *Store) Deliver(ctx context.Context, plugin document.Reader) error {
	s.delivering.Lock()
	defer s.delivering.Unlock()
	s.mu.Lock()
	documents, rights := maps.Clone(s.documents), s.rights
	s.mu.Unlock()
	if u := difference(s.delivered, documents); !u.Empty() {
		if err := plugin.UpdateDocuments(ctx, u); err != nil {
			return err
		}
	}
	if author, ok := plugin.(document.Author); ok && rights != s.deliveredRights {
		author.UpdateRights(rights)
	}
	s.delivered, s.deliveredRights = documents, rights
	return nil
}

// difference returns the update that turns one set into another, sorted by key.
func difference(from, to document.Set) document.Update {
	byName := func(a, b document.Key) int { return strings.Compare(a.String(), b.String()) }
	u := document.Update{Complete: from == nil}
	for _, key := range slices.SortedFunc(maps.Keys(to), byName) {
		if from[key].Version != to[key].Version {
			u.Put = append(u.Put, to[key])
		}
	}
	for _, key := range slices.SortedFunc(maps.Keys(from), byName) {
		if _, kept := to[key]; !kept {
			u.Removed = append(u.Removed, key)
		}
	}
	return u
}

var _ document.Writer = (*Store)(nil)
