//go:build linux

package launcher_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// fake is an isolator that starts no processes. Tests set its answers and end its containers.
type fake struct {
	name  string
	quiet bool // it doesn't claim containers
	late  bool // its Watch returns NotFound after Cleanup has started
	plan  isolator.Plan

	onCleanup func() // may be nil

	mu    sync.Mutex
	calls []string
	errs  map[string]error // the errors to return, by method
	pid   int
	spec  isolator.Spec // of the last Launch
	got   isolator.Plan // of the last Launch
	// isolated is the plan of the last Isolate.
	isolated isolator.Plan
	bugs     []string
	charged  sync.Map // the principal of each recovered container
	ends     map[string]chan isolator.ExitStatus
	gone     chan struct{} // closed by Cleanup if late is set
}

func newFake(name string) *fake {
	return &fake{name: name, errs: map[string]error{}, ends: map[string]chan isolator.ExitStatus{}, gone: make(chan struct{})}
}

func (f *fake) note(method, id string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls = append(f.calls, f.name+"."+method+" "+id)
	return f.errs[method]
}

func (f *fake) answering(method string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.errs[method] = err
}

func (f *fake) noted(call string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Contains(f.calls, call)
}

// called returns the calls so far.
func (f *fake) called() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.calls)
}

// launched returns the arguments of the last Launch.
func (f *fake) launched() (isolator.Spec, isolator.Plan) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.spec, f.got
}

// saying sets the pid that Launch returns.
func (f *fake) saying(pid int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pid = pid
}

// end returns the channel through which a test ends a container.
func (f *fake) end(id string) chan isolator.ExitStatus {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ends[id] == nil {
		f.ends[id] = make(chan isolator.ExitStatus, 100)
	}
	return f.ends[id]
}

func (f *fake) Charge(container, principal string) { f.charged.Store(container, principal) }

func (f *fake) Recover(context.Context, isolator.RecoverRequest) ([]isolator.Container, error) {
	return nil, f.note("Recover", "")
}

func (f *fake) Prepare(_ context.Context, s isolator.Spec) (isolator.Plan, error) {
	plan := f.plan
	plan.Claim = !f.quiet
	return plan, f.note("Prepare", s.Container.ID)
}

func (f *fake) Isolate(_ context.Context, r isolator.IsolateRequest) error {
	f.mu.Lock()
	f.isolated = r.Plan
	f.mu.Unlock()
	return f.note("Isolate", fmt.Sprint(r.Container.ID, " ", r.PID))
}

func (f *fake) Watch(ctx context.Context, _ isolator.WatchRequest, _ func(isolator.Limitation) error) error {
	if f.late {
		<-f.gone
		return sdk.Errorf(sdk.NotFound, "there is no such container")
	}
	<-ctx.Done()
	return nil
}

func (f *fake) Update(context.Context, isolator.UpdateRequest) error {
	return nil
}

func (f *fake) Usage(context.Context, isolator.UsageRequest) (map[string]isolator.Usage, error) {
	return nil, nil
}

func (f *fake) Cleanup(_ context.Context, r isolator.CleanupRequest) error {
	if f.onCleanup != nil {
		f.onCleanup()
	}
	if f.late {
		close(f.gone)
		time.Sleep(50 * time.Millisecond) // so that Watch returns first
	}
	return f.note("Cleanup", r.Container.ID)
}

func (f *fake) Launches() bool { return !f.quiet }

func (f *fake) Launch(_ context.Context, r isolator.LaunchRequest) (int, error) {
	err := f.note("Launch", r.Spec.Container.ID)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.spec, f.got = r.Spec, r.Plan
	return f.pid, err
}

func (f *fake) Start(_ context.Context, r isolator.StartRequest) error {
	return f.note("Start", r.Container.ID)
}

func (f *fake) Wait(ctx context.Context, r isolator.WaitRequest) (isolator.ExitStatus, error) {
	if err := f.note("Wait", r.Container.ID); err != nil {
		return isolator.ExitStatus{}, err
	}
	select {
	case s := <-f.end(r.Container.ID):
		return s, nil
	case <-ctx.Done():
		return isolator.ExitStatus{}, ctx.Err()
	}
}

func (f *fake) Signal(_ context.Context, r isolator.SignalRequest) error {
	err := f.note("Signal", fmt.Sprint(r.Container.ID, " ", r.Signal))
	if err == nil && r.Signal == int(syscall.SIGKILL) {
		f.end(r.Container.ID) <- isolator.ExitStatus{Signal: r.Signal, Known: true}
	}
	return err
}

func (f *fake) Bug(format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.bugs = append(f.bugs, err.Error())
	return err
}

func (f *fake) bug() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return strings.Join(f.bugs, "; ")
}
