package master

// table holds the master's objects of one kind, sorted by key. It keeps its indexes up to date, counts the objects
// that a step touches, and copies an object before it changes if readers may have it.
type table[T any] struct {
	m    *Master
	tree editedRows[T]
	key  func(*T) string
	// indexes find objects by something else than their key.
	indexes []*index[T]
	// rev returns where an object keeps the revision in which it was created or copied. It is nil if the objects never
	// change.
	rev func(*T) *uint64
	// onCopy copies the parts of an object that a shallow copy would share. It may be nil.
	onCopy func(*T)
	// count is called with 1 for each object that is added, and with -1 for each that is removed. It may be nil.
	count func(v *T, n int)
	// record is called for each object that is added, replaced by a copy, or removed. It may be nil.
	record func(old, now *T)
}

func newTable[T any](m *Master, key func(*T) string) table[T] {
	return table[T]{m: m, key: key, tree: newRows[T]()}
}

// get returns an object, or nil. The caller must not modify it.
func (t *table[T]) get(key string) *T {
	t.m.budget.Touch()
	return t.tree.get(key)
}

// edit returns an object that the caller may modify until the end of the step, or nil. To change the key or what an
// index uses, put a new object in its place.
func (t *table[T]) edit(key string) *T {
	v := t.get(key)
	if v == nil || *t.rev(v) == t.m.rev {
		return v
	}
	c := *v
	*t.rev(&c) = t.m.rev
	if t.onCopy != nil {
		t.onCopy(&c)
	}
	t.m.changed()
	t.tree.set(key, &c)
	t.replaced(v, &c)
	return &c
}

// put adds an object, which the caller may modify until the end of the step. It replaces the one with the same key.
func (t *table[T]) put(v *T) {
	t.m.changed()
	if t.rev != nil {
		*t.rev(v) = t.m.rev
	}
	key := t.key(v)
	old, replaced := t.tree.set(key, v)
	t.replaced(old, v)
	if replaced {
		t.dropped(key, old)
	}
	for _, x := range t.indexes {
		x.add(key, v)
	}
	if t.count != nil {
		t.count(v, 1)
	}
}

// remove removes an object and returns it, or nil if there is none.
func (t *table[T]) remove(key string) *T {
	t.m.changed()
	old, found := t.tree.delete(key)
	if found {
		t.replaced(old, nil)
		t.dropped(key, old)
	}
	return old
}

func (t *table[T]) replaced(old, now *T) {
	if t.record != nil {
		t.record(old, now)
	}
}

func (t *table[T]) dropped(key string, v *T) {
	for _, x := range t.indexes {
		x.drop(key, v)
	}
	if t.count != nil {
		t.count(v, -1)
	}
}

func (t *table[T]) len() int { return t.tree.len() }

// first returns the first object whose key begins with prefix, or nil.
func (t *table[T]) first(prefix string) *T {
	_, v := t.next(prefix, prefix)
	return v
}

// next returns the first object, or nil, whose key begins with prefix and comes after the given key.
func (t *table[T]) next(prefix, after string) (key string, v *T) {
	t.m.budget.Touch()
	key, v, _ = t.tree.next(prefix, after)
	return key, v
}

// each calls do for each object whose key begins with prefix, sorted by key. It may continue in later steps.
func (t *table[T]) each(prefix string, do func(*T)) {
	last := prefix
	t.m.budget.Do(func() bool {
		key, v := t.next(prefix, last)
		if v != nil {
			last = key
			do(v)
		}
		return v == nil
	})
}
