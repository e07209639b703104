package drf

import (
	"context"
	"sync"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/usage"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

var _ document.Reader = (*Allocator)(nil)

// documents are the plugin's shared documents. They arrive while the allocator's other methods may be running, and a Reset keeps them.
type documents struct {
	mu     sync.Mutex
	byName map[string]document.Document
}

// UpdateDocuments implements document.Reader. It may be called at any time.
func (a *Allocator) UpdateDocuments(_ context.Context, u document.Update) error {
	a.record(func(r *usage.Recorder) { r.UpdateDocuments(u) })
	d := &a.documents
	d.mu.Lock()
	defer d.mu.Unlock()
	if u.Complete || d.byName == nil {
		d.byName = map[string]document.Document{}
	}
	for _, key := range u.Removed {
		delete(d.byName, key.Name)
	}
	for _, one := range u.Put {
		d.byName[one.Name] = one
	}
	return nil
}

// get returns the latest version of a document. Its Version is 0 if it doesn't exist.
func (d *documents) get(name string) document.Document {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.byName[name]
}
