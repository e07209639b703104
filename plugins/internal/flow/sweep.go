//go:build linux

package flow

import (
	"context"
	"net/netip"
	"slices"
	"sync"

	"github.com/mezzo-cluster/mezzo/internal/turn"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Set selects the flows that were redirected from one of the ports to an address that Match accepts.
type Set struct {
	Ports resource.Ranges
	Match func(to netip.Addr) bool
}

// Sweeper deletes flows. That takes a pass over the kernel's whole table, which any task can fill. So each principal runs only one pass at
// a time, for all of its callers that were waiting when the pass began. Principals don't share passes, because deleting takes longer than reading.
// The zero value is ready.
type Sweeper struct {
	// Pass replaces DeleteRedirected in tests.
	Pass func(match func(port uint64, to netip.Addr) bool) error

	running turn.Lines        // by principal
	mu      sync.Mutex        // guards next
	next    map[string]*sweep // by principal; these haven't begun
}

// sweep is one pass over the table.
type sweep struct {
	byPort map[uint64][]Set
	done   chan struct{}
	err    error // set before done is closed
}

// Delete returns when the flows are gone, or ctx ends. The pass runs in either case.
func (s *Sweeper) Delete(ctx context.Context, principal string, sets []Set) error {
	next := s.join(principal, sets)
	select {
	case <-next.done:
		return next.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// join adds flows to a principal's next sweep. The one that is running may have passed them already.
func (s *Sweeper) join(principal string, sets []Set) *sweep {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next == nil {
		s.next = map[string]*sweep{}
	}
	next := s.next[principal]
	if next == nil {
		next = &sweep{byPort: map[uint64][]Set{}, done: make(chan struct{})}
		s.next[principal] = next
		go s.runNext(principal)
	}
	for _, set := range sets {
		for _, r := range set.Ports {
			for port := r.Begin; port <= r.End; port++ {
				next.byPort[port] = append(next.byPort[port], set)
			}
		}
	}
	return next
}

func (s *Sweeper) runNext(principal string) {
	done, _ := s.running.Take(context.Background(), principal, 1) // fails only if the context ends
	defer done()
	s.mu.Lock()
	now := s.next[principal]
	delete(s.next, principal)
	s.mu.Unlock()
	pass := s.Pass
	if pass == nil {
		pass = DeleteRedirected
	}
	now.err = pass(func(port uint64, to netip.Addr) bool {
		return slices.ContainsFunc(now.byPort[port], func(set Set) bool { return set.Match(to) })
	})
	close(now.done)
}
