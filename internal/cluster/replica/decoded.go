package replica

import (
	"bytes"
	"encoding/json"
	"fmt"
	"sync/atomic"

	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// Decoded caches a JSON document's decoded value until the document changes. It is safe for concurrent use.
type Decoded[T any] struct {
	replica *Replica
	key     document.Key
	last    atomic.Pointer[decoding[T]]
}

type decoding[T any] struct {
	data  []byte
	value T
	err   error
}

// Decode returns a cache that always provides the current decoded value of the document with the given key.
func Decode[T any](r *Replica, key document.Key) *Decoded[T] {
	return &Decoded[T]{replica: r, key: key}
}

// Get returns the current value, which callers must not modify. It's the zero value if the document is missing or invalid.
func (d *Decoded[T]) Get() (T, error) {
	data := d.replica.Get(d.key).Data
	if last := d.last.Load(); last != nil && bytes.Equal(last.data, data) { // quick: both slices usually point to the same memory
		return last.value, last.err
	}
	next := &decoding[T]{data: data}
	if err := json.Unmarshal(data, &next.value); err != nil && len(data) > 0 {
		next = &decoding[T]{data: data, err: fmt.Errorf("decode document %s: %w", d.key, err)}
	}
	d.last.Store(next)
	return next.value, next.err
}
