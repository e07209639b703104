package master

import (
	"iter"
	"strings"

	"github.com/google/btree"
)

// tree is a map that is sorted by its string keys. Taking a snapshot with view costs nothing: later changes copy the nodes that
// they touch.
type tree[T any] struct {
	t *btree.BTreeG[pair[T]]
	// snapshot is the latest view, or nil if the tree has changed since.
	snapshot *btree.BTreeG[pair[T]]
}

type pair[T any] struct {
	key   string
	value T
}

func newTree[T any]() tree[T] {
	const degree = 8 // small nodes are cheap to copy
	return tree[T]{t: btree.NewG(degree, func(a, b pair[T]) bool { return a.key < b.key })}
}

// get returns the value of a key, or the zero value.
func (x *tree[T]) get(key string) T {
	p, _ := x.t.Get(pair[T]{key: key})
	return p.value
}

// set sets the value of a key, and returns the one that it replaces.
func (x *tree[T]) set(key string, v T) (old T, replaced bool) {
	x.snapshot = nil
	p, replaced := x.t.ReplaceOrInsert(pair[T]{key, v})
	return p.value, replaced
}

// delete removes a key, and returns its value.
func (x *tree[T]) delete(key string) (old T, found bool) {
	x.snapshot = nil
	p, found := x.t.Delete(pair[T]{key: key})
	return p.value, found
}

// view returns a copy that never changes.
func (x *tree[T]) view() tree[T] {
	if x.snapshot == nil {
		x.snapshot = x.t.Clone()
	}
	return tree[T]{t: x.snapshot}
}

func (x *tree[T]) len() int { return x.t.Len() }

// below returns the values whose keys begin with prefix, sorted by key. The tree must not be modified during
// the iteration.
func (x *tree[T]) below(prefix string) iter.Seq[T] {
	return func(yield func(T) bool) {
		x.t.AscendGreaterOrEqual(pair[T]{key: prefix}, func(p pair[T]) bool { return strings.HasPrefix(p.key, prefix) && yield(p.value) })
	}
}

// next returns the first entry whose key begins with prefix and comes after the given key.
func (x *tree[T]) next(prefix, after string) (key string, v T, ok bool) {
	x.t.AscendGreaterOrEqual(pair[T]{key: after}, func(p pair[T]) bool {
		if p.key != after && strings.HasPrefix(p.key, prefix) {
			key, v, ok = p.key, p.value, true
		}
		return p.key == after
	})
	return key, v, ok
}
