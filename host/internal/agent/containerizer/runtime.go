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
	// Down returns why the launcher is down, or nil.
	Down() error
	// Pin keeps the process from being replaced until release is called. Use the returned context for calls until then.
	Pin(ctx context.Context) (_ context.Context, release func())
}

// InProcess is embedded in a runtime that runs inside the agent, and adds the methods beyond the SDK's launcher. It
// lists the abilities.
type InProcess []isolator.Ability

// Can implements Able.
func (p InProcess) Can(a isolator.Ability) bool { return slices.Contains(p, a) }

// Launches returns true.
func (InProcess) Launches() bool { return true }

// Bug returns an error.
func (InProcess) Bug(format string, args ...any) error { return fmt.Errorf(format, args...) }

// Prepare is never called for the built-in runtime.
func (InProcess) Prepare(context.Context, isolator.Spec) (isolator.Plan, error) {
	return isolator.Plan{}, nil
}

// Isolate is never called either.
func (InProcess) Isolate(context.Context, isolator.IsolateRequest) error { return nil }

// Watch is never called either.
func (InProcess) Watch(context.Context, isolator.WatchRequest, func(isolator.Limitation) error) error {
	return nil
}

// Update is only called with isolator.CanLimit.
func (InProcess) Update(context.Context, isolator.UpdateRequest) error { return nil }

// Usage is only called with isolator.CanLimit.
func (InProcess) Usage(context.Context, isolator.UsageRequest) (map[string]Usage, error) {
	return nil, errors.ErrUnsupported
}
