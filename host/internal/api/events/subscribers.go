package events

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/feed"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/turn"
)

const (
	// DefaultMost is how many subscribers there may be by default, as in Mesos.
	DefaultMost = 1000
	// mostEach is how many streams a principal may have.
	mostEach = 100
	// Of events that are longer than large, each principal can be reading maxLarge bytes at a time. In JSON, they can take
	// six times as much.
	large    = 16 << 10
	maxLarge = 4 << 20
	// maxUnsent is how many bytes each principal can have in the outboxes of its streams.
	maxUnsent = 4 << 20
)

var errTooMany = errors.New("there are too many subscribers")

// Subscribers limits the subscribers of a daemon. It is safe for concurrent use.
type Subscribers struct {
	most, atOnce   int
	reading, large *endpoint.Allowance
	unsent         *auth.Shares
	working        turn.Lines
	log            *slog.Logger

	mu  sync.Mutex
	all []*subscriber // oldest first
}

type subscriber struct {
	principal string
	end       context.CancelCauseFunc
}

// NewSubscribers returns Subscribers with room for most. Each takes 1 from reading until it has read its snapshot.
func NewSubscribers(most int, reading *endpoint.Allowance, log *slog.Logger) *Subscribers {
	return &Subscribers{
		most: most, atOnce: endpoint.MaxDecoding(), log: log,
		reading: reading, large: endpoint.NewAllowance(maxLarge), unsent: auth.NewShares(maxUnsent),
	}
}

// Len returns the number of subscribers.
func (s *Subscribers) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.all)
}

// join adds a subscriber. If there are too many then, the principal with the most loses its oldest.
func (s *Subscribers) join(ctx context.Context, who auth.Principal) (_ context.Context, leave func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	counts := map[string]int{who.Name: 1}
	for _, other := range s.all {
		counts[other.principal]++
	}
	if who.Name != "" && counts[who.Name] > mostEach {
		return nil, nil, endpoint.Errorf(http.StatusTooManyRequests, "Principal '%s' already has %d event streams, which is the limit", who, mostEach)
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
	}, nil
}

// remove ends a subscriber. The caller holds the lock.
func (s *Subscribers) remove(one *subscriber, why error) {
	one.end(why)
	s.all = slices.DeleteFunc(s.all, func(other *subscriber) bool { return other == one })
}

// inTurn calls work, which must not wait for the client. It limits a principal's streams to a few CPUs.
// Every change wakes all of them, and other requests would otherwise wait behind a hundred busy goroutines.
// Subscribers without a name don't wait for each other.
func (s *Subscribers) inTurn(ctx context.Context, who auth.Principal, work func() error) error {
	if who.Name == "" {
		return work()
	}
	return s.working.Do(ctx, who.Name, s.atOnce, work)
}

// room waits until a principal may have an event of that size in memory.
func (s *Subscribers) room(ctx context.Context, who auth.Principal, size int) (release func(), err error) {
	if size <= large {
		return func() {}, nil
	}
	return s.large.Take(ctx, who, int64(min(size, maxLarge)))
}

func (s *Subscribers) logEnd(ctx context.Context, who auth.Principal, address string) {
	if why := context.Cause(ctx); errors.Is(why, feed.ErrSlow) || errors.Is(why, errTooMany) {
		s.log.Warn("event stream closed", "principal", who.String(), "address", address, "reason", why)
	}
}
