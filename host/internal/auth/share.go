package auth

import (
	"context"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"
)

// Shares gives every principal the same amount of something, such as memory, so that nobody can use up what others
// need. Clients without a name share one amount. It is safe for concurrent use.
type Shares struct {
	each int64

	mu          sync.Mutex
	byPrincipal map[string]*share
}

type share struct {
	left  *semaphore.Weighted
	users int // calls that have some of it or wait for it
}

// NewShares returns Shares that give each principal the given amount.
func NewShares(each int64) *Shares { return &Shares{each: each, byPrincipal: map[string]*share{}} }

// Take takes n from a principal's share. If too little is left, it waits. Whoever waits first gets some first. release
// gives the amount back, and may be called more than once. The error is ctx's.
func (s *Shares) Take(ctx context.Context, who Principal, n int64) (release func(), err error) {
	own := s.join(who.Name)
	if err := own.left.Acquire(ctx, n); err != nil {
		s.leave(who.Name, own)
		return nil, err
	}
	return s.releaser(who.Name, own, n), nil
}

// TryTake is like Take, but returns nil instead of waiting.
func (s *Shares) TryTake(who Principal, n int64) (release func()) {
	own := s.join(who.Name)
	if !own.left.TryAcquire(n) {
		s.leave(who.Name, own)
		return nil
	}
	return s.releaser(who.Name, own, n)
}

func (s *Shares) releaser(name string, own *share, n int64) func() {
	var released atomic.Bool
	return func() {
		if !released.Swap(true) {
			own.left.Release(n)
			s.leave(name, own)
		}
	}
}

func (s *Shares) join(name string) *share {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := s.byPrincipal[name]
	if own == nil {
		own = &share{left: semaphore.NewWeighted(s.each)}
		s.byPrincipal[name] = own
	}
	own.users++
	return own
}

func (s *Shares) leave(name string, own *share) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if own.users--; own.users == 0 {
		delete(s.byPrincipal, name)
	}
}
