//go:build linux

package cni

import (
	"context"
	"net/netip"
	"slices"
	"sync"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// flowSet selects the flows that were redirected from one of the ports to an address that match accepts.
type flowSet struct {
	ports resource.Ranges
	match func(to netip.Addr) bool
}

// sweeper deletes flows. That takes a pass over the kernel's whole table, which any task can fill. So only one pass runs at a time, and it
// serves all callers that were waiting when it began. Nobody waits for more than two passes.
type sweeper struct {
	pass func(match func(port uint64, to netip.Addr) bool) error // deleteFlows, except in tests

	running sync.Mutex // held during a pass
	mu      sync.Mutex // guards next
	next    *sweep     // hasn't begun; nil if nobody has asked for one
}

// sweep is one pass over the table.
type sweep struct {
	byPort map[uint64][]flowSet
	done   chan struct{}
	err    error // set before done is closed
}

// delete returns when the flows are gone, or ctx ends. The pass runs in either case.
func (s *sweeper) delete(ctx context.Context, sets []flowSet) error {
	next := s.join(sets)
	select {
	case <-next.done:
		return next.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// join adds flows to the next sweep. The one that is running may have passed them already.
func (s *sweeper) join(sets []flowSet) *sweep {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next == nil {
		s.next = &sweep{byPort: map[uint64][]flowSet{}, done: make(chan struct{})}
		go s.runNext()
	}
	for _, set := range sets {
		for _, r := range set.ports {
			for port := r.Begin; port <= r.End; port++ {
				s.next.byPort[port] = append(s.next.byPort[port], set)
			}
		}
	}
	return s.next
}

func (s *sweeper) runNext() {
	s.running.Lock()
	defer s.running.Unlock()
	s.mu.Lock()
	now := s.next
	s.next = nil
	s.mu.Unlock()
	now.err = s.pass(func(port uint64, to netip.Addr) bool {
		return slices.ContainsFunc(now.byPort[port], func(set flowSet) bool { return set.match(to) })
	})
	close(now.done)
}
