package registry

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// ErrFull means that the registry has no room for more documents.
var ErrFull = errors.New("the registry has no room for more documents")

// rememberedWrites is how many recent write IDs the registry keeps, to detect retries. Retrying an older write fails
// with a conflict.
const rememberedWrites = 256

// Documents has the shared documents. It is zero until the first one is written.
type Documents struct {
	// Version is the version of the latest write. All documents share this counter, so a recreated document gets a new version.
	Version uint64 `json:"version"`
	// All has the documents by OWNER/NAME.
	All map[string]document.Document `json:"all,omitempty"`
	// Writes lists the IDs of the latest writes. The last one produced Version.
	Writes []string `json:"writes,omitempty"`

	size int // how much of State.Size comes from All
}

func (d Documents) clone() Documents {
	d.All, d.Writes = maps.Clone(d.All), slices.Clone(d.Writes)
	return d
}

// List returns the documents in no particular order.
func (d Documents) List() []document.Document { return slices.Collect(maps.Values(d.All)) }

// Written returns the version produced by the write with the given ID, or 0 if that write isn't among the recent ones.
func (d Documents) Written(id string) uint64 {
	i := slices.Index(d.Writes, id)
	if i < 0 || id == "" {
		return 0
	}
	return d.Version - uint64(len(d.Writes)-1-i) //nolint:gosec // not negative
}

// SkipVersions raises the version counter to at least the current Unix time in milliseconds. Call it if the registry
// has lost its latest changes, so that no later write reuses one of the lost versions.
func (d *Documents) SkipVersions(now time.Time) {
	const unseenWrites = 1 << 24 // skip at least this many versions, in case the clock is behind
	if d.Version > 0 {
		d.Version = max(d.Version+unseenWrites, uint64(max(0, now.UnixMilli()))) //nolint:gosec // not negative
		d.Writes = nil
	}
}

// WriteDocuments applies its changes atomically. It fails with document.ErrConflict if a change expects another version.
type WriteDocuments struct {
	// ID is random. It lets the registry distinguish a repeated write from somebody else's write with the same changes.
	ID      string            `json:"id"`
	Changes []document.Change `json:"changes"`
	// Limit caps the total size in bytes of all documents, but a write that shrinks them is always allowed. 0 means no
	// limit. The limit is part of the operation so that masters on different releases reach the same result.
	Limit int `json:"limit,omitempty"`
}

// Validate returns an error if the write is malformed. Unlike Check, it doesn't depend on the registry's contents.
func (o WriteDocuments) Validate() error {
	if len(o.Changes) == 0 {
		return errors.New("a write needs at least one change")
	}
	seen := map[document.Key]bool{}
	for _, c := range o.Changes {
		if err := c.Validate(); err != nil {
			return err
		}
		if seen[c.Key] {
			return fmt.Errorf("a write can change document %s only once", c.Key)
		}
		seen[c.Key] = true
	}
	return nil
}

// Check returns the error that applying the write to s would cause.
func (o WriteDocuments) Check(s *State) error {
	if s.Documents.Written(o.ID) > 0 {
		return nil
	}
	growth := 0
	for _, c := range o.Changes {
		id := c.Key.String()
		old, found := s.Documents.All[id]
		if old.Version != c.Replaces {
			return fmt.Errorf("%s: %w", id, document.ErrConflict)
		}
		if found {
			growth -= entrySize(id, old)
		}
		if !c.Delete {
			growth += entrySize(id, result(c, s.Documents.Version+1))
		}
	}
	if size := s.Documents.size + growth; o.Limit > 0 && growth > 0 && size > o.Limit {
		return fmt.Errorf("%w: they would take %d bytes, and the limit is %d; see `mezzo document list`", ErrFull, size, o.Limit)
	}
	return nil
}

// OnlyAgentEntries reports whether all changes are to documents that agents write.
func (o WriteDocuments) OnlyAgentEntries() bool {
	return !slices.ContainsFunc(o.Changes, func(c document.Change) bool { return !strings.HasPrefix(c.Name, "agents/") })
}

func result(c document.Change, version uint64) document.Document {
	return document.Document{Key: c.Key, Version: version, Audience: c.Audience, Data: c.Data}
}

func (o WriteDocuments) name() string { return "write_documents" }
func (o WriteDocuments) apply(s *State) error {
	d := &s.Documents
	if err := o.Check(s); err != nil || d.Written(o.ID) > 0 {
		return err
	}
	if d.All == nil {
		d.All = map[string]document.Document{}
	}
	d.Version++
	d.Writes = append(d.Writes[max(0, len(d.Writes)+1-rememberedWrites):], o.ID)
	before := s.size
	for _, c := range o.Changes {
		if c.Delete {
			drop(s, d.All, c.Key.String())
		} else {
			put(s, d.All, c.Key.String(), result(c, d.Version))
		}
	}
	d.size += s.size - before
	return nil
}
