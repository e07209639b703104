package containerizer

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Able is a Launcher with optional abilities. For each ability, it also implements the matching interface.
type Able interface {
	Can(a isolator.Ability) bool
}

// Replaceable is a Launcher in another process, which can be down or get replaced.
type Replaceable interface {
	// Down returns the reason that the launcher is down, or nil if it's up.
	Down() error
	// Pin keeps the process from being replaced until you call release. While it's pinned, call the launcher with the returned context.
	Pin(ctx context.Context) (_ context.Context, release func())
}

// InProcess lists the abilities of a runtime that runs inside the agent. Such a runtime embeds InProcess to get the
// methods that the agent needs beyond the SDK's Launcher interface.
type InProcess []isolator.Ability

// Can implements Able.
func (p InProcess) Can(a isolator.Ability) bool { return slices.Contains(p, a) }

// Launches returns true.
func (InProcess) Launches() bool { return true }

// Bug formats an error for a response that violates the isolator API. Unlike a plugin's Bug method, it doesn't count the violation.
func (InProcess) Bug(format string, args ...any) error { return fmt.Errorf(format, args...) }

// Prepare is never called for the built-in runtime.
func (InProcess) Prepare(context.Context, isolator.Spec) (isolator.Plan, error) {
	return isolator.Plan{}, nil
}

// Isolate is never called for the built-in runtime.
func (InProcess) Isolate(context.Context, isolator.IsolateRequest) error { return nil }

// Watch is never called for the built-in runtime.
func (InProcess) Watch(context.Context, isolator.WatchRequest, func(isolator.Limitation) error) error {
	return nil
}

// Update does nothing. A runtime with isolator.CanLimit must override it.
func (InProcess) Update(context.Context, isolator.UpdateRequest) error { return nil }

// Usage returns errors.ErrUnsupported. A runtime with isolator.CanLimit must override it.
func (InProcess) Usage(context.Context, isolator.UsageRequest) (map[string]Usage, error) {
	return nil, errors.ErrUnsupported
}
