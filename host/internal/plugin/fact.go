package plugin

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc"
)

// Fact is something that each process of a plugin is asked once. The last answer stays known while the plugin is down. It is safe
// for concurrent use.
type Fact[T any] struct {
	plugin *Plugin
	ask    func(context.Context, grpc.ClientConnInterface) (T, error)
	last   atomic.Pointer[answer[T]]
}

// answer is what the process with a description has said.
type answer[T any] struct {
	from  *Description
	value T
}

// NewFact returns a fact that ask finds out. It asks right away, if the plugin is up.
func NewFact[T any](p *Plugin, ask func(context.Context, grpc.ClientConnInterface) (T, error)) *Fact[T] {
	f := &Fact[T]{plugin: p, ask: ask}
	_, _ = f.Get(context.Background(), p.Conn()) // the next Get tries again
	return f
}

// Get returns the fact. If the plugin has a new process, Get asks it through conn first.
func (f *Fact[T]) Get(ctx context.Context, conn *Conn) (T, error) {
	from := f.plugin.Description()
	if last := f.last.Load(); last != nil && last.from == from {
		return last.value, nil
	}
	value, err := f.ask(ctx, conn)
	if err == nil {
		f.last.Store(&answer[T]{from, value})
	}
	return value, err
}

// Last returns the last answer without waiting, or the zero value if there was none.
func (f *Fact[T]) Last() (value T) {
	if last := f.last.Load(); last != nil {
		return last.value
	}
	return value
}
