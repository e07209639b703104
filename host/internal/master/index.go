package master

import (
	"iter"

	"github.com/google/btree"
)

// index finds the objects of a table by group, such as tasks by agent.
type index[T any] struct {
	of    *table[T]
	place func(*T) place
	// groups has a tree for each group. In one large tree, every change would compare many keys that aren't in the CPU's cache.
	groups map[string]*btree.BTreeG[member]
	free   *btree.FreeListG[member]
}

// place is where an object stands in an index: in a group, sorted by order and then by key.
type place struct{ group, order string }

type entry struct {
	place
	key string
}

// member is an entry within its group.
type member struct{ order, key string }

func (e member) before(o member) bool {
	if e.order != o.order { // cheap for equal strings that share their memory, as ids mostly do
		return e.order < o.order
	}
	return e.key < o.key
}

// newIndex adds an index to a table. place must only use what never changes while an object is in the table.
func newIndex[T any](of *table[T], at func(*T) place) *index[T] {
	x := &index[T]{of: of, place: at, groups: map[string]*btree.BTreeG[member]{}, free: btree.NewFreeListG[member](0)}
	of.indexes = append(of.indexes, x)
	return x
}

func (x *index[T]) add(key string, v *T) {
	x.of.m.budget.Touch()
	p := x.place(v)
	g := x.groups[p.group]
	if g == nil {
		g = btree.NewWithFreeListG(16, member.before, x.free)
		x.groups[p.group] = g
	}
	g.ReplaceOrInsert(member{p.order, key})
}

func (x *index[T]) drop(key string, v *T) {
	x.of.m.budget.Touch()
	p := x.place(v)
	g, found := x.groups[p.group]
	if found {
		_, found = g.Delete(member{p.order, key})
	}
	if !found {
		panic("an object changed its place in an index: " + key)
	}
	if g.Len() == 0 {
		delete(x.groups, p.group)
	}
}

// size returns the number of objects in a group.
func (x *index[T]) size(group string) int {
	if g := x.groups[group]; g != nil {
		return g.Len()
	}
	return 0
}

// first returns the group's first object, or nil.
func (x *index[T]) first(group string) *T { return x.next(&entry{place: place{group: group}}) }

// firstOfLargest returns the first object of the largest group, or nil. Of several such objects, it returns the one with the lowest
// key. It looks at every group, so use it only on small tables.
func (x *index[T]) firstOfLargest() *T {
	most, key := 0, ""
	for _, g := range x.groups {
		if first, _ := g.Min(); g.Len() > most || g.Len() == most && first.key < key {
			most, key = g.Len(), first.key
		}
	}
	return x.of.get(key)
}

// find returns the group's first object with the given order, or nil.
func (x *index[T]) find(group, order string) *T {
	at := entry{place: place{group, order}}
	if v := x.next(&at); at.order == order {
		return v
	}
	return nil
}

// next returns the first object after an entry in the same group, and moves the entry there. It returns nil if there is
// none.
func (x *index[T]) next(at *entry) *T {
	found, after := false, member{at.order, at.key}
	if g := x.groups[at.group]; g != nil {
		g.AscendGreaterOrEqual(after, func(e member) bool {
			at.order, at.key, found = e.order, e.key, e != after
			return !found
		})
	}
	if !found {
		return nil
	}
	return x.of.get(at.key)
}

// all returns the objects of a group in order. They may be modified and removed during the iteration.
func (x *index[T]) all(group string) iter.Seq[*T] {
	return func(yield func(*T) bool) {
		at := entry{place: place{group: group}}
		for v := x.next(&at); v != nil && yield(v); v = x.next(&at) {
		}
	}
}

// each calls do for each object of a group. It may continue in later steps.
func (x *index[T]) each(group string, do func(*T)) {
	at := entry{place: place{group: group}}
	x.of.m.budget.Do(func() bool {
		v := x.next(&at)
		if v != nil {
			do(v)
		}
		return v == nil
	})
}

// eachOrder calls do for each order in a group that has objects. It may continue in later steps.
func (x *index[T]) eachOrder(group string, do func(order string)) {
	at := entry{place: place{group: group}}
	x.of.m.budget.Do(func() bool {
		v := x.next(&at)
		if v != nil {
			at.key = "\xff" // sorts after all keys, which are UTF-8
			do(at.order)
		}
		return v == nil
	})
}
