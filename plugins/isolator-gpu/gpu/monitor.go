//go:build linux

package gpu

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// The resource that the plugin contributes, and one GPU of it.
const (
	name = "gpus"
	one  = resource.Scalar(1000)
)

const (
	checkInterval = 2 * time.Second
	// patience is how long a check may take. The driver may never answer if a GPU is broken.
	patience = 20 * time.Second
)

// monitor checks the GPUs, each in a goroutine of its own, since a broken one can keep the driver from answering.
type monitor struct {
	check   checker
	gpus    []GPU
	missing []string
	absence string // what the health says about the missing ones

	mu    sync.Mutex
	state map[string]*state // by UUID
}

// checker measures a GPU. With search, it also looks for processes that have kept it open.
type checker func(uuid string, search bool) (isolator.GPUUsage, error)

type state struct {
	usage  isolator.GPUUsage // at the last check
	broken error
	asked  time.Time // zero between checks

	withheld int             // how many calls of withhold have had no check yet
	waiting  []chan struct{} // of recheck; closed after the next check
	wake     chan struct{}
}

var errUnknown = errors.New("the driver hasn't answered yet")

// FailedError means that the driver reports a GPU as lost or in need of a reset, so that the GPU's task can't go on.
type FailedError struct{ Cause error }

func (e FailedError) Error() string { return e.Cause.Error() }

// newMonitor returns when every GPU was checked, or when ctx ends.
func newMonitor(ctx context.Context, check checker, gpus []GPU, missing []string) *monitor {
	m := &monitor{check: check, gpus: gpus, missing: missing, state: map[string]*state{}}
	for _, g := range gpus {
		m.state[g.UUID] = &state{broken: errUnknown, wake: make(chan struct{}, 1)}
	}
	var first sync.WaitGroup
	for _, g := range gpus {
		first.Add(1)
		go m.follow(g.UUID, first.Done)
	}
	done := make(chan struct{})
	go func() {
		first.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-ctx.Done():
	}
	return m
}

// follow checks a GPU until the plugin ends.
func (m *monitor) follow(uuid string, checked func()) {
	s := m.state[uuid]
	for once := true; ; once = false {
		m.mu.Lock()
		s.asked = time.Now()
		waiting, search := s.waiting, len(s.waiting) > 0 || errors.Is(s.broken, errKept)
		s.waiting = nil
		m.mu.Unlock()
		usage, err := m.check(uuid, search)
		m.mu.Lock()
		s.usage, s.broken, s.asked = usage, err, time.Time{}
		s.withheld -= len(waiting)
		m.mu.Unlock()
		for _, done := range waiting {
			close(done)
		}
		if once {
			checked()
		}
		select {
		case <-time.After(checkInterval):
		case <-s.wake:
		}
	}
}

// withhold keeps GPUs from tasks until the check that recheck asks for.
func (m *monitor) withhold(gpus []GPU) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, g := range gpus {
		m.state[g.UUID].withheld++
	}
}

// recheck has withheld GPUs checked now. It returns when they were, or when ctx ends.
func (m *monitor) recheck(ctx context.Context, gpus []GPU) {
	var all []chan struct{}
	m.mu.Lock()
	for _, g := range gpus {
		s, done := m.state[g.UUID], make(chan struct{})
		s.waiting, all = append(s.waiting, done), append(all, done)
		select {
		case s.wake <- struct{}{}:
		default:
		}
	}
	m.mu.Unlock()
	for _, done := range all {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
}

// usage returns the last measurements of GPUs.
func (m *monitor) usage(gpus []GPU) []isolator.GPUUsage {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []isolator.GPUUsage
	for _, g := range gpus {
		u := m.state[g.UUID].usage
		u.ID = g.UUID
		out = append(out, u)
	}
	return out
}

// works reports whether a task can get a GPU.
func (m *monitor) works(uuid string) bool {
	m.mu.Lock()
	withheld := m.state[uuid].withheld > 0
	m.mu.Unlock()
	return !withheld && m.problem(uuid) == nil
}

// expected reports whether a GPU works, or should when the search for its holders is over and they have ended.
func (m *monitor) expected(uuid string) bool {
	err := m.problem(uuid)
	return err == nil || errors.Is(err, errKept)
}

func (m *monitor) problem(uuid string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.state[uuid]
	if !s.asked.IsZero() && time.Since(s.asked) > patience {
		return fmt.Errorf("the driver hasn't answered for more than %v", patience)
	}
	return s.broken
}

// failure returns an error if the last check of one of the GPUs has returned a FailedError.
func (m *monitor) failure(gpus []GPU) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, g := range gpus {
		if err := m.state[g.UUID].broken; errors.As(err, new(FailedError)) {
			return fmt.Errorf("%s: %w", g.UUID, err)
		}
	}
	return nil
}

// contribution returns all GPUs, and which of them tasks can't get. abandoned is the result of ledger.abandoned.
func (m *monitor) contribution(abandoned map[string]string) (isolator.Contribution, error) {
	var problems []string
	for _, g := range m.gpus {
		if err := m.problem(g.UUID); err != nil {
			problems = append(problems, g.UUID+": "+err.Error())
		} else if container := abandoned[g.UUID]; container != "" {
			problems = append(problems, g.UUID+": waiting for the clean-up of container "+container)
		}
	}
	all, err := gpus(len(m.gpus) + len(m.missing))
	if err != nil {
		return isolator.Contribution{}, err
	}
	broken, err := gpus(len(problems) + len(m.missing))
	if len(m.missing) > 0 {
		problems = append(problems, m.absence)
	}
	return isolator.Contribution{Resources: all, Unhealthy: broken, Message: strings.Join(problems, "; ")}, err
}

func gpus(n int) (resource.Resources, error) {
	if n == 0 {
		return resource.Resources{}, nil
	}
	return resource.New(resource.Resource{Name: name, Kind: resource.KindScalar, Scalar: resource.Scalar(n) * one})
}

// Resources reports the GPUs, and again when one of them fails or works again.
func (i *Isolator) Resources(ctx context.Context, _ isolator.ResourcesRequest, emit func(isolator.Contribution) error) error {
	look := time.NewTicker(watchInterval / 2) // so that a failed GPU is usually reported before its task has ended
	defer look.Stop()
	for last, reported := "", false; ; {
		now, err := i.monitor.contribution(i.ledger.abandoned())
		if err != nil {
			return err
		}
		now.Attributes = i.attributes
		if !reported || now.Message != last {
			if err := emit(now); err != nil {
				return err
			}
			last, reported = now.Message, true
		}
		select {
		case <-look.C:
		case <-ctx.Done():
			return nil
		}
	}
}
