package plugin

import (
	"context"
	"sync"
)

// route sends calls to the current process. While a plugin is being replaced, it holds new calls back and can wait for
// those in flight, so that only one process is active at a time.
type route struct {
	mu      sync.Mutex
	target  *instance // nil while no process runs
	held    bool
	changed chan struct{} // closed at the next change
	// pins ends when the current pins have to; see Plugin.Pin.
	pins    context.Context //nolint:containedctx // see above
	endPins context.CancelFunc
}

func newRoute() *route {
	r := &route{changed: make(chan struct{})}
	r.pins, r.endPins = context.WithCancel(context.Background())
	return r
}

// onUnpin calls f at the next unpin, unless stop is called before.
func (r *route) onUnpin(f func()) (stop func() bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return context.AfterFunc(r.pins, f)
}

// unpin ends the current pins.
func (r *route) unpin() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.endPins()
	r.pins, r.endPins = context.WithCancel(context.Background())
}

// acquire returns the process for one call. The caller must release it afterwards. If no process runs, acquire waits
// for one if wait is true, and returns nil otherwise.
func (r *route) acquire(ctx context.Context, wait bool) (*instance, error) {
	for {
		r.mu.Lock()
		if r.target != nil && (!r.held || ctx.Value(r) == r.target) { // see Plugin.Pin
			target := r.target
			target.calls++
			r.mu.Unlock()
			return target, nil
		}
		if r.target == nil && !r.held && !wait {
			r.mu.Unlock()
			return nil, nil
		}
		changed := r.changed
		r.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// release marks the end of a call.
func (r *route) release(of *instance) {
	r.mu.Lock()
	defer r.mu.Unlock()
	of.calls--
	if of.calls == 0 && of.idle != nil {
		close(of.idle)
		of.idle = nil
	}
}

// set changes the target, which may be nil, and lets held calls continue.
func (r *route) set(target *instance) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.target, r.held = target, false
	r.notify()
}

// drop removes the target if it's still the given one.
func (r *route) drop(target *instance) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.target == target {
		r.target = nil
		r.notify()
	}
}

// hold makes new calls wait until set or unhold is called.
func (r *route) hold() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.held = true
}

func (r *route) unhold() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.held = false
	r.notify()
}

func (r *route) notify() {
	close(r.changed)
	r.changed = make(chan struct{})
}

// drained waits until the process has no calls in flight, or has ended. If ctx ends first, it returns how many calls
// are left.
func (r *route) drained(ctx context.Context, of *instance) (left int) {
	r.mu.Lock()
	if of.calls == 0 {
		r.mu.Unlock()
		return 0
	}
	if of.idle == nil {
		of.idle = make(chan struct{})
	}
	idle := of.idle
	r.mu.Unlock()
	select {
	case <-idle:
		return 0
	case <-of.exited():
		return 0
	case <-ctx.Done():
		r.mu.Lock()
		defer r.mu.Unlock()
		return of.calls
	}
}
