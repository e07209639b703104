// Package turn limits how much is done at a time for each tenant, so that none keeps the others waiting. It imports only the standard
// library.
package turn

import (
	"context"
	"net/netip"
	"sync"
	"time"
)

// Lines has a line of callers for each key. Callers with different keys never wait for each other. The zero value is ready.
type Lines struct {
	mu    sync.Mutex
	lines map[string]*line // by key, while it has callers
}

type line struct {
	taken   chan struct{}
	callers int // that have a turn or wait for one
}

// Take waits until fewer than atOnce callers with this key have a turn, or until ctx ends. Unless it returns an error, call done once
// when the turn is over. All callers must pass the same atOnce. If a turn is free, Take takes it even after ctx has ended, so that
// clean-ups aren't skipped by chance.
func (l *Lines) Take(ctx context.Context, key string, atOnce int) (done func(), err error) {
	l.mu.Lock()
	own := l.lines[key]
	if own == nil {
		if l.lines == nil {
			l.lines = map[string]*line{}
		}
		own = &line{taken: make(chan struct{}, atOnce)}
		l.lines[key] = own
	}
	own.callers++
	l.mu.Unlock()
	leave := func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if own.callers--; own.callers == 0 {
			delete(l.lines, key)
		}
	}
	done = func() { <-own.taken; leave() }
	select {
	case own.taken <- struct{}{}:
		return done, nil
	default:
	}
	select {
	case own.taken <- struct{}{}:
		return done, nil
	case <-ctx.Done():
		leave()
		return nil, context.Cause(ctx)
	}
}

// TakeBriefly is like Take, but the turn ends after patience at the latest. Use it for work that keeps a CPU busy unless it hangs. done is
// never nil.
func (l *Lines) TakeBriefly(ctx context.Context, key string, atOnce int, patience time.Duration) (done func(), err error) {
	leave, err := l.Take(ctx, key, atOnce)
	if err != nil {
		return func() {}, err
	}
	leave = sync.OnceFunc(leave)
	late := time.AfterFunc(patience, leave)
	return func() { late.Stop(); leave() }, nil
}

// Do calls f during a turn; see Take.
func (l *Lines) Do(ctx context.Context, key string, atOnce int, f func() error) error {
	done, err := l.Take(ctx, key, atOnce)
	if err != nil {
		return err
	}
	defer done()
	return f()
}

// Await is like Do, but returns when ctx ends, even if f hasn't. Use it for system calls that can't be interrupted. f keeps its turn
// until it returns, so callers that give up can't leave more than atOnce threads behind.
func (l *Lines) Await(ctx context.Context, key string, atOnce int, f func() error) error {
	done, err := l.Take(ctx, key, atOnce)
	if err != nil {
		return err
	}
	result := make(chan error, 1)
	go func() {
		defer done()
		result <- f()
	}()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Source returns the key for a client without credentials: the range of addresses that it probably controls. remote is HOST:PORT.
func Source(remote string) string {
	address, _ := netip.ParseAddrPort(remote) // if it's invalid, so is the prefix
	ip, bits := address.Addr().Unmap(), 32
	if ip.Is6() {
		bits = 64
	} else if ip.IsLoopback() {
		bits = 8
	}
	network, _ := ip.Prefix(bits)
	return network.String()
}
