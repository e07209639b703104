package census

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/feed"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// interval is how often an Index takes the master's changes.
const interval = 100 * time.Millisecond

// Index follows the master. It is safe for concurrent use.
type Index struct {
	control *auth.Control
	out     feed.Feed[Census, change]
	latest  atomic.Pointer[Census]

	mu     sync.Mutex
	next   chan struct{}
	sights map[string]*Sight
}

// NewIndex returns an empty Index. control decides what viewers may see.
func NewIndex(control *auth.Control) *Index {
	return &Index{control: control, next: make(chan struct{}), sights: map[string]*Sight{}}
}

// Latest returns the latest Census, or nil while this master isn't the leader.
func (x *Index) Latest() *Census { return x.latest.Load() }

// Next returns a channel that is closed when the Index has looked for changes again, which it does ten times a second.
func (x *Index) Next() <-chan struct{} {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.next
}

// Run follows the master until ctx ends.
func (x *Index) Run(ctx context.Context, from *feed.Feed[master.State, master.Change]) {
	for {
		x.followEpoch(ctx, from)
		if !x.pause(ctx) {
			return
		}
	}
}

// followEpoch returns when the master is no longer the leader. One tenant can cause so many changes that the feed drops the Index. It then
// catches up from the latest state, and viewers keep the last Census in the meantime.
func (x *Index) followEpoch(ctx context.Context, from *feed.Feed[master.State, master.Change]) {
	defer x.out.End()
	defer x.latest.Store(nil)
	var b *builder
	for slow := true; slow; {
		sub, state, err := from.Subscribe(ctx)
		if err != nil {
			return
		}
		if b == nil {
			b = newBuilder(time.Now())
		}
		slow = errors.Is(x.follow(ctx, from, sub, b, state), feed.ErrSlow)
	}
}

// follow brings b up to a state, and then applies the changes of sub. It returns why sub has ended.
func (x *Index) follow(ctx context.Context, from *feed.Feed[master.State, master.Change], sub *feed.Subscription[master.State, master.Change],
	b *builder, state *master.State,
) (err error) {
	defer sub.Close()
	for changes := b.missed(state); err == nil; state, changes, err = sub.Take(feed.All) {
		began := time.Now()
		if c, made := b.step(began, state, changes); c != nil {
			x.out.Publish(c, made)
			x.latest.Store(c)
		}
		r := restAfter(time.Since(began), expectedAgents(state))
		for x.pause(ctx) && !r.over(time.Since(began), expectedAgents(from.State())) && !x.viewed() && !bulky(sub.Behind()) { //nolint:revive // pause waits
		}
	}
	return err
}

// bulky reports whether changes are much larger than usual. They keep old objects in memory until the Index has seen them.
func bulky(bytes, changes int64) bool {
	const usual, most = 2 << 10, 4 << 20
	return bytes-usual*changes > most
}

func expectedAgents(s *master.State) (n int) {
	if s != nil {
		_, n = s.AgentCounts()
	}
	return n
}

// rest is the time that an Index without viewers waits after a step.
type rest struct {
	length time.Duration
	// expected is how many agents haven't returned yet, if it waits for them.
	expected int
}

// restAfter returns the rest after a step. In a busy cluster, an Index looks only as often as the history needs it, so short tasks
// cost almost nothing. After a failover, thousands of returning agents go first.
func restAfter(step time.Duration, expected int) rest {
	if expected >= 1000 {
		return rest{15 * time.Second, expected}
	}
	return rest{length: min(100*step, shortestSpan)}
}

// over reports whether the rest is over after some time. It goes on while agents keep returning.
func (r *rest) over(after time.Duration, expected int) bool {
	if expected < r.expected {
		r.length, r.expected = max(r.length, after+time.Second), expected
	}
	return after >= r.length
}

func (x *Index) viewed() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.sights) > 0
}

// pause wakes those who wait for Next, forgets unused sights, updates those that lag, and waits. It returns false if ctx has ended.
func (x *Index) pause(ctx context.Context) bool {
	x.mu.Lock()
	close(x.next)
	x.next = make(chan struct{})
	for key, s := range x.sights {
		if time.Since(s.wanted) > keepSight {
			s.sub.Close()
			delete(x.sights, key)
		} else {
			s.keepUp(ctx)
		}
	}
	x.mu.Unlock()
	return backoff.Sleep(ctx, interval) == nil
}

// keepSight is how long a Sight lasts after somebody has last asked for it.
const keepSight = 30 * time.Second

// Sight returns what a principal may see now. Ask again every few seconds, and when the policies change. The error is an
// *auth.UnavailableError, feed.ErrEnded or ctx's.
func (x *Index) Sight(ctx context.Context, who auth.Principal) (*Sight, error) {
	p, err := permissionsOf(ctx, x.control, who)
	if err != nil {
		return nil, err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	s := x.sights[p.key]
	if s == nil || s.sub.Context().Err() != nil {
		sub, _, err := x.out.Subscribe(context.WithoutCancel(ctx))
		if err != nil {
			return nil, err
		}
		s = newSight(p, sub)
		x.sights[p.key] = s
	}
	s.wanted = time.Now()
	return s, nil
}
