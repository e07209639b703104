package feed

import (
	"context"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// keepGrace is how long a new reader pays only for the memory pinned by changes to its own principal's objects; see Feed.Keep.
// Without this grace period, another principal could get the reader's request dropped just by making many changes.
const keepGrace = 30 * time.Second

// reader is a request that holds on to a snapshot of the state, and so keeps that snapshot in memory.
type reader struct {
	ticket *admit.Ticket
	began  time.Time
	// These count the bytes changed since the reader began: "all" covers every object, and "own" only the objects of the reader's principal.
	all, own int64
	held     int64 // bytes charged to ticket
}

// Keep charges a request for keeping the current state in memory. Such a request, called a reader, pins the old versions of
// objects that change later. A principal's oldest reader is free, because it pins at most one copy of the state. The second-oldest
// reader is charged for all changes since it began. That charge also covers whatever the newer readers pin. The Feed may be nil.
func (f *Feed[S, C]) Keep(ctx context.Context, principal string) (release func()) {
	if f == nil {
		return func() {}
	}
	one := &reader{ticket: admit.From(ctx), began: time.Now()}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.readers == nil {
		f.readers = map[string][]*reader{}
	}
	f.readers[principal] = append(f.readers[principal], one)
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		one.pay(0)
		left := slices.DeleteFunc(f.readers[principal], func(r *reader) bool { return r == one })
		if f.readers[principal] = left; len(left) == 0 {
			delete(f.readers, principal)
		} else {
			left[0].pay(0)
		}
	}
}

// charge charges the readers for new changes. The last argument is the total size of those changes. The caller holds the lock.
func (f *Feed[S, C]) charge(changes []C, all int64) {
	for principal, readers := range f.readers {
		if len(readers) < 2 {
			continue
		}
		var own int64
		for _, c := range changes {
			if c.Owner() == principal {
				own += int64(c.Size())
			}
		}
		for _, r := range readers {
			r.all, r.own = r.all+all, r.own+own
		}
		if r := readers[1]; time.Since(r.began) < keepGrace {
			r.pay(r.own)
		} else {
			r.pay(r.all)
		}
	}
}

func (r *reader) pay(bytes int64) {
	if bytes != r.held {
		_ = r.ticket.Hold(bytes - r.held) // if the gate refuses, it cancels the request
		r.held = bytes
	}
}
