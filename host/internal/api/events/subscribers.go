package events

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/internal/api/feed"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// DefaultMost is the default limit on the number of subscribers. It's the same as in Mesos.
const DefaultMost = 1000

var errTooMany = errors.New("there are too many subscribers")

// Subscribers limits the subscribers of a daemon. It is safe for concurrent use.
type Subscribers struct {
	most int
	gate *admit.Gate
	log  *slog.Logger

	mu  sync.Mutex
	all []*subscriber // oldest first
}

type subscriber struct {
	principal string
	end       context.CancelCauseFunc
}

// NewSubscribers returns an empty set of at most the given size. Each batch of events goes through admission control at the gate.
func NewSubscribers(most int, gate *admit.Gate, log *slog.Logger) *Subscribers {
	return &Subscribers{most: most, gate: gate, log: log}
}

// Len returns the number of subscribers.
func (s *Subscribers) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.all)
}

// join adds a subscriber. If that exceeds the limit, the principal with the most subscribers loses its oldest one.
func (s *Subscribers) join(ctx context.Context, who auth.Principal) (_ context.Context, leave func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	counts := map[string]int{who.Name: 1}
	for _, other := range s.all {
		counts[other.principal]++
	}
	if len(s.all) >= s.most {
		s.remove(slices.MaxFunc(s.all, func(a, b *subscriber) int { return counts[a.principal] - counts[b.principal] }), errTooMany)
	}
	ctx, end := context.WithCancelCause(ctx)
	one := &subscriber{who.Name, end}
	s.all = append(s.all, one)
	return ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.remove(one, nil)
	}
}

// remove ends a subscriber. The caller holds the lock.
func (s *Subscribers) remove(one *subscriber, why error) {
	one.end(why)
	s.all = slices.DeleteFunc(s.all, func(other *subscriber) bool { return other == one })
}

func (s *Subscribers) logEnd(why error, who auth.Principal, address string) {
	if _, shed := errors.AsType[*admit.Refusal](why); shed || errors.Is(why, feed.ErrSlow) || errors.Is(why, errTooMany) {
		s.log.Warn("event stream closed", "principal", who.String(), "address", address, "reason", why)
	}
}
