package census

import (
	"context"
	"iter"
	"slices"
	"sync"

	"github.com/google/btree"
)

// List is a sorted selection of a Sight's tasks or agents. It may be used only within Read.
type List[T any] struct {
	match  func(T) bool
	sorted *btree.BTreeG[T]
}

// Len returns the number of objects.
func (l *List[T]) Len() int { return l.sorted.Len() }

// All yields the objects in order.
func (l *List[T]) All(yield func(T) bool) { l.sorted.Ascend(yield) }

type lists[T any] []*List[T]

// open adds a list until ctx ends. mu guards the lists, and the caller holds it.
func (ls *lists[T]) open(ctx context.Context, mu *sync.Mutex, from iter.Seq[T], match func(T) bool, before func(a, b T) bool) *List[T] {
	l := &List[T]{match: match, sorted: btree.NewG(degree, before)}
	for x := range from {
		if match(x) {
			l.sorted.ReplaceOrInsert(x)
		}
	}
	*ls = append(*ls, l)
	context.AfterFunc(ctx, func() {
		mu.Lock()
		defer mu.Unlock()
		*ls = slices.DeleteFunc(*ls, func(other *List[T]) bool { return other == l })
	})
	return l
}

// add adds an object to the lists that it matches, or removes it if times is -1.
func (ls *lists[T]) add(x T, times int) {
	for _, l := range *ls {
		switch {
		case !l.match(x):
		case times > 0:
			l.sorted.ReplaceOrInsert(x)
		default:
			l.sorted.Delete(x)
		}
	}
}
