package scheduler

import (
	"cmp"
	"context"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// Throttles slow down the calls of frameworks, by principal. Principals without an entry share that of "*", if there is one.
type Throttles map[string]*Throttle

// Throttle lets calls pass at a steady rate. Principals who share one take turns, and share its capacity. It is safe for concurrent use.
type Throttle struct {
	limiter  *rate.Limiter
	capacity int
	// ahead is how many calls of one principal can wait in the limiter at a time.
	ahead int

	mu      sync.Mutex
	waiting int
	lines   map[string]*line
}

// line tracks the waiting calls of one principal.
type line struct {
	waiting   int
	scheduled chan struct{}
}

// turnLength is how far ahead a principal's calls are scheduled. If only one call were scheduled at a time, late timers would keep us from
// reaching high rates.
const turnLength = 10 * time.Millisecond

// NewThrottle returns a Throttle with an interval between calls, at which up to capacity calls can wait. An interval of 0 means no limit.
func NewThrottle(interval time.Duration, capacity int) *Throttle {
	return &Throttle{
		limiter: rate.NewLimiter(rate.Every(interval), 1), capacity: capacity, ahead: int(max(1, turnLength/max(1, interval))), lines: map[string]*line{},
	}
}

// limits reports whether a principal's calls may have to wait.
func (all Throttles) limits(principal string) bool {
	t := cmp.Or(all[principal], all["*"])
	return t != nil && t.limiter.Limit() != rate.Inf
}

// wait waits until a call may pass. The error is the response if too many are waiting, or ctx's.
func (all Throttles) wait(ctx context.Context, principal string, call scheduler.Call_Type) error {
	t := cmp.Or(all[principal], all["*"])
	if t == nil || t.limiter.Allow() {
		return nil
	}
	l, ok := t.join(principal)
	if !ok {
		t.leave(principal, l)
		return endpoint.Unavailable(time.Second, "Message %s dropped: capacity(%d) exceeded; the master's rate_limit allows %.3g calls a second",
			call, t.capacity, float64(t.limiter.Limit()))
	}
	admit.From(ctx).Pause() // for good; see classOf
	select {
	case l.scheduled <- struct{}{}:
	case <-ctx.Done():
		t.leave(principal, l)
		return ctx.Err()
	}
	// A scheduled call keeps its place even if its client hangs up. The limiter can't take it back once later calls are scheduled, so
	// a principal could otherwise book everybody's time for hours.
	due := make(chan struct{})
	time.AfterFunc(t.limiter.Reserve().Delay(), func() {
		<-l.scheduled
		t.leave(principal, l)
		close(due)
	})
	select {
	case <-due:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// join counts a call as waiting until leave is called, and reports whether the call is allowed to wait. Once the capacity is used up,
// that's only allowed if the principal is within its equal share.
func (t *Throttle) join(principal string) (*line, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.lines[principal]
	if l == nil {
		l = &line{scheduled: make(chan struct{}, t.ahead)}
		t.lines[principal] = l
	}
	l.waiting++
	t.waiting++
	return l, t.waiting <= t.capacity || l.waiting <= t.capacity/len(t.lines)
}

func (t *Throttle) leave(principal string, l *line) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.waiting--
	if l.waiting--; l.waiting == 0 {
		delete(t.lines, principal)
	}
}
