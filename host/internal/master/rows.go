package master

import (
	"iter"
	"slices"
)

// rows is a collection of objects, sorted by key. Replacing an object is the most common change, and must be cheap. So the tree maps keys
// to slot numbers rather than to objects. After a snapshot, a replacement then copies only three small blocks, and none of the tree.
type rows[T any] struct {
	keys  tree[uint32]
	slots []*block[*block[*block[*T]]]
}

// fanout is the number of items in a block. It's chosen so that a block takes 128 bytes.
const fanout = 15

// block is a node of a radix tree. It may be modified only in the generation that created it, because snapshots may share older blocks.
type block[E any] struct {
	generation uint64
	items      [fanout]E
}

func (r *rows[T]) at(slot uint32) *T {
	return r.slots[slot/fanout/fanout/fanout].items[slot/fanout/fanout%fanout].items[slot/fanout%fanout].items[slot%fanout]
}

func (r *rows[T]) get(key string) *T {
	if slot := r.keys.get(key); slot != 0 {
		return r.at(slot)
	}
	return nil
}

func (r *rows[T]) len() int { return r.keys.len() }

func (r *rows[T]) below(prefix string) iter.Seq[*T] {
	return func(yield func(*T) bool) {
		r.keys.below(prefix)(func(slot uint32) bool { return yield(r.at(slot)) })
	}
}

func (r *rows[T]) next(prefix, after string) (key string, v *T, ok bool) {
	key, slot, ok := r.keys.next(prefix, after)
	if ok {
		v = r.at(slot)
	}
	return key, v, ok
}

// editedRows is the mutable form of rows. Unlike its snapshots, it looks keys up in a hash map.
type editedRows[T any] struct {
	rows[T]

	slotOf map[string]uint32 // maps keys to slot numbers; 0 means no slot
	free   []uint32
	// generation grows with each snapshot. The snapshot field caches the latest snapshot, and is nil if the rows have changed since.
	generation uint64
	snapshot   *rows[T]
}

func newRows[T any]() editedRows[T] {
	return editedRows[T]{rows: rows[T]{keys: newTree[uint32]()}, slotOf: map[string]uint32{}}
}

func (r *editedRows[T]) get(key string) *T {
	if slot := r.slotOf[key]; slot != 0 {
		return r.at(slot)
	}
	return nil
}

func (r *editedRows[T]) set(key string, v *T) (old *T, replaced bool) {
	slot, replaced := r.slotOf[key]
	if !replaced {
		slot = uint32(len(r.slotOf) + 1) //nolint:gosec // memory would run out before this overflows
		if n := len(r.free); n > 0 {
			slot, r.free = r.free[n-1], r.free[:n-1]
		}
		r.slotOf[key] = slot
		r.keys.set(key, slot)
	}
	return r.swap(slot, v), replaced
}

func (r *editedRows[T]) delete(key string) (old *T, found bool) {
	slot, found := r.slotOf[key]
	if !found {
		return nil, false
	}
	delete(r.slotOf, key)
	r.keys.delete(key)
	old, r.free = r.swap(slot, nil), append(r.free, slot)
	if len(r.slotOf) == 0 && len(r.free) > fanout { // free the memory, because neither maps nor slots shrink by themselves
		r.slotOf, r.free, r.slots = map[string]uint32{}, nil, nil
	}
	return old, true
}

func (r *editedRows[T]) swap(slot uint32, v *T) (old *T) {
	if r.snapshot != nil {
		r.snapshot, r.slots = nil, slices.Clone(r.slots)
	}
	top := int(slot / fanout / fanout / fanout)
	if top == len(r.slots) {
		r.slots = append(r.slots, nil)
	}
	upper := writable(&r.slots[top], r.generation)
	middle := writable(&upper.items[slot/fanout/fanout%fanout], r.generation)
	leaf := writable(&middle.items[slot/fanout%fanout], r.generation)
	old, leaf.items[slot%fanout] = leaf.items[slot%fanout], v
	return old
}

// writable makes *at safe for the given generation to modify. It creates a missing block, and copies one that snapshots may share.
func writable[E any](at **block[E], generation uint64) *block[E] {
	switch b := *at; {
	case b == nil:
		*at = &block[E]{generation: generation}
	case b.generation != generation:
		*at = &block[E]{generation, b.items}
	}
	return *at
}

// view returns an immutable snapshot.
func (r *editedRows[T]) view() *rows[T] {
	if r.snapshot == nil {
		r.snapshot = &rows[T]{keys: r.keys.view(), slots: r.slots}
		r.generation++
	}
	return r.snapshot
}
