package main

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// callsPerFramework is how many acknowledgements a framework sends at a time.
const callsPerFramework = 8

// mostUnfinished is how many tasks may be between their ACCEPT and their acknowledged end.
const mostUnfinished = 4096

// mostOffers is how many offers the frameworks can hold.
const mostOffers = 1 << 18

// load is a group of frameworks that launch short tasks, and acknowledge all updates.
type load struct {
	frameworks int
	// fail ends the benchmark.
	fail       context.CancelCauseFunc
	offers     chan heldOffer
	unfinished chan struct{}
	serial     atomic.Int64

	mu       sync.Mutex
	accepted map[string]time.Time // by unfinished task; zero once it runs
	delays   []time.Duration
}

type heldOffer struct {
	*mesos.Offer

	by *testScheduler
	at time.Time
}

// nextOffer waits for an offer that is still valid. It declines those that could time out.
func nextOffer(ctx context.Context, offers <-chan heldOffer) (heldOffer, error) {
	const stale = 4 * time.Minute // offer_timeout is 5
	for {
		select {
		case <-ctx.Done():
			return heldOffer{}, ctx.Err()
		case o := <-offers:
			if _, rescinded := o.by.rescinded.LoadAndDelete(o.GetId().GetValue()); rescinded {
				continue
			}
			if time.Since(o.at) < stale {
				return o, nil
			}
			if err := o.by.launch(ctx, o.Offer, nil); err != nil {
				return o, err
			}
		}
	}
}

// startLoad subscribes frameworks of one principal, which stay until ctx ends.
func (m *masters) startLoad(ctx context.Context, frameworks int) (*load, error) {
	l := &load{
		frameworks: frameworks, fail: m.fail, offers: make(chan heldOffer, mostOffers), unfinished: make(chan struct{}, mostUnfinished),
		accepted: map[string]time.Time{},
	}
	for range frameworks {
		s, err := m.subscribe(ctx)
		if err != nil {
			return nil, err
		}
		for range callsPerFramework {
			go func() { l.fail(l.serve(ctx, s)) }()
		}
	}
	return l, nil
}

// serve handles a framework's offers and updates, until ctx or the stream ends.
func (l *load) serve(ctx context.Context, s *testScheduler) (err error) {
	for err == nil {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case e := <-s.events:
			for _, o := range e.event.GetOffers().GetOffers() {
				l.offers <- heldOffer{o, s, e.at}
			}
			switch {
			case e.err != nil:
				err = fmt.Errorf("read the framework's stream: %w", e.err)
			case e.event.GetRescind() != nil:
				s.rescinded.Store(e.event.GetRescind().GetOfferId().GetValue(), true)
			case e.event.GetUpdate() != nil:
				err = l.updated(ctx, s, e.event.GetUpdate().GetStatus(), e.at)
			}
		}
	}
	return err
}

func (l *load) updated(ctx context.Context, s *testScheduler, status *mesos.TaskStatus, at time.Time) error {
	id, state := status.GetTaskId().GetValue(), status.GetState()
	if state > mesos.TaskState_TASK_FINISHED {
		return fmt.Errorf("task %s is %s: %s", id, state, status.GetMessage())
	}
	err := s.acknowledge(ctx, status)
	l.mu.Lock()
	defer l.mu.Unlock()
	switch accepted, known := l.accepted[id]; { // updates may be repeated
	case state == mesos.TaskState_TASK_RUNNING && !accepted.IsZero():
		l.delays, l.accepted[id] = append(l.delays, at.Sub(accepted)), time.Time{}
	case state == mesos.TaskState_TASK_FINISHED && known:
		delete(l.accepted, id)
		<-l.unfinished
	}
	return err
}

// launch launches n tasks, with one ACCEPT if the next offer has room for them.
func (l *load) launch(ctx context.Context, n int) error {
	for n > 0 {
		o, err := nextOffer(ctx, l.offers)
		if err != nil {
			return err
		}
		fit := min(n, roomIn(o.Offer))
		if err := l.accept(ctx, o, fit); err != nil {
			return err
		}
		n -= fit
	}
	return nil
}

func (l *load) accept(ctx context.Context, o heldOffer, n int) error {
	tasks := make([]*mesos.TaskInfo, n)
	for i := range tasks {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case l.unfinished <- struct{}{}:
			tasks[i] = task("short-"+strconv.FormatInt(l.serial.Add(1), 10), "/bin/true", o.Offer)
		}
	}
	l.mu.Lock()
	for _, t := range tasks {
		l.accepted[t.GetName()] = time.Now()
	}
	l.mu.Unlock()
	return o.by.launch(ctx, o.Offer, tasks)
}

// roomIn returns how many tasks fit into an offer. Agents run out of CPUs first.
func roomIn(o *mesos.Offer) int {
	for _, r := range o.GetResources() {
		if r.GetName() == "cpus" {
			return int(math.Round(r.GetScalar().GetValue() / taskCPUs))
		}
	}
	return 0
}

// finish waits until all tasks have ended, and returns the times from ACCEPT to TASK_RUNNING since its last call.
func (l *load) finish(ctx context.Context) (quantiles, error) {
	err := until(ctx, func() bool { return len(l.unfinished) == 0 })
	l.mu.Lock()
	defer l.mu.Unlock()
	q := quantilesOf(l.delays)
	l.delays = nil
	return q, err
}

// flood runs tasks as fast as possible.
func (l *load) flood(ctx context.Context, tasks, perAccept int) error {
	var accepts errgroup.Group
	accepts.SetLimit(min(l.frameworks, mostUnfinished/perAccept))
	for ; tasks > 0; tasks -= perAccept {
		n := min(tasks, perAccept)
		accepts.Go(func() error { return l.launch(ctx, n) })
	}
	if err := accepts.Wait(); err != nil {
		return err
	}
	_, err := l.finish(ctx)
	return err
}

// steady launches single tasks at a rate, without waiting for earlier ones. It returns the times from ACCEPT to TASK_RUNNING.
func (l *load) steady(ctx context.Context, perSecond int, length time.Duration) (quantiles, error) {
	var accepts errgroup.Group
	for at, began := time.Duration(0), time.Now(); at < length && ctx.Err() == nil; at += time.Second / time.Duration(perSecond) {
		time.Sleep(at - time.Since(began))
		accepts.Go(func() error { return l.launch(ctx, 1) })
	}
	if err := cmp.Or(accepts.Wait(), ctx.Err()); err != nil {
		return quantiles{}, err
	}
	return l.finish(ctx)
}

func until(ctx context.Context, done func() bool) error {
	for !done() {
		if err := backoff.Sleep(ctx, 5*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}
