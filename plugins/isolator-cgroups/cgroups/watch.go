//go:build linux

package cgroups

import (
	"context"
	"fmt"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/sys/cgroupdir"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// memoryReport has a cgroup's information about memory.
type memoryReport struct {
	kills       uint64 // processes killed because the cgroup ran out of memory
	used, limit *uint64
	stat        string
	peakUnknown bool // used is only what the cgroup has now
}

// record remembers whether a container reached a limit. It's kept for a while after the container was cleaned up, for
// those who call Watch late.
type record struct {
	place    string               // see hierarchy
	reached  *isolator.Limitation // nil if no limit was reached
	pressure *pressure            // nil before the first Watch, after the cleanup, and if the kernel doesn't count it
	perf     *isolator.PerfSample // the last one, or nil
	cleaned  chan struct{}        // closed when the container was cleaned up
	until    time.Time            // when to delete the record; zero before the cleanup
}

// recordsKept is how long a record is kept after the container was cleaned up.
const recordsKept = time.Minute

// recordOf returns a container's record, and creates it if necessary.
func (i *Isolator) recordOf(g group) *record {
	i.mu.Lock()
	defer i.mu.Unlock()
	v := i.records[g.path()]
	if v == nil {
		v = &record{place: i.hierarchy.place(g), cleaned: make(chan struct{})}
		i.records[g.path()] = v
	}
	return v
}

// surviveLabel lets a task go on after the kernel has killed one of its processes at the memory limit.
const surviveLabel = "survive_oom"

// checkMemory returns a limitation if the container has run out of memory, and must end for that.
func (i *Isolator) checkMemory(g group, h handle) *isolator.Limitation {
	if h.SurviveOOM {
		return i.last(i.recordOf(g))
	}
	return i.recordKills(g)
}

// recordKills returns a limitation if the kernel has killed one of the container's processes. Cleanup also calls it for a container with
// surviveLabel. The agent then tells from the exit status whether a kill has ended the container.
func (i *Isolator) recordKills(g group) *isolator.Limitation {
	v := i.recordOf(g)
	report := i.hierarchy.outOfMemory(g)
	i.mu.Lock()
	defer i.mu.Unlock()
	if v.reached == nil && report.kills > 0 {
		l := report.limitation()
		v.reached = &l
	}
	return v.reached
}

// close ends the watches on a container that was cleaned up, and deletes old records.
func (i *Isolator) close(g group) {
	v := i.recordOf(g)
	i.mu.Lock()
	defer i.mu.Unlock()
	select {
	case <-v.cleaned:
	default:
		close(v.cleaned)
	}
	if v.pressure != nil {
		_ = v.pressure.close()
		v.pressure = nil
	}
	now := time.Now()
	v.until = now.Add(recordsKept)
	if v.reached == nil {
		delete(i.records, g.path())
		return
	}
	for key, other := range i.records {
		if !other.until.IsZero() && other.until.Before(now) {
			delete(i.records, key)
		}
	}
}

// Watch reports when the container runs out of memory, or must give up its processes. It does so only once, since the agent
// then destroys the container.
func (i *Isolator) Watch(ctx context.Context, r isolator.WatchRequest, emit func(isolator.Limitation) error) error {
	c := r.Container
	g, h, err := i.open(c)
	if err != nil {
		return err
	}
	v := i.recordOf(g)
	if h.Owner != "" { // the owner's limits are reported there
		select {
		case <-ctx.Done():
		case <-v.cleaned:
		}
		return nil
	}
	if i.endsEarly(ctx, g, v) {
		if reached := i.last(v); reached != nil {
			return emit(*reached)
		}
		return nil
	}
	signals, stop, err := i.hierarchy.watch(g)
	if err == nil {
		defer stop()
	} else if i.checkMemory(g, h) == nil {
		i.close(g) // the container is unknown
		return sdk.Errorf(sdk.NotFound, "watch the cgroup of container %s: %w", c.ID, err)
	}
	i.countPressure(g, v)
	m := i.enroll(g, h)
	defer i.drop(m)
	if reached := i.wait(ctx, g, h, v, signals, m.evicted); reached != nil {
		if err := emit(*reached); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
		case <-v.cleaned:
		}
	}
	return nil
}

// watchDelay is how long a container must live before the kernel is asked for its events. Subscribing is a large part of what a
// short task costs, and no OOM kill is missed meanwhile, because the kernel also counts them.
const watchDelay = 250 * time.Millisecond

// endsEarly waits for watchDelay, and reports whether the container was cleaned up or ctx has ended by then. It doesn't wait for a
// container that has no cgroups.
func (i *Isolator) endsEarly(ctx context.Context, g group, v *record) bool {
	if missing(i.hierarchy.paths(g)[0]) {
		return false
	}
	select {
	case <-time.After(watchDelay):
		return false
	case <-v.cleaned:
	case <-ctx.Done():
	}
	return true
}

// countPressure starts to count a container's memory pressure, unless that happens already.
func (i *Isolator) countPressure(g group, v *record) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if v.pressure != nil || !v.until.IsZero() {
		return
	}
	var err error
	if v.pressure, err = i.hierarchy.pressure(g); err != nil && !cgroupdir.Removed(err) {
		i.log.Warn("can't count a container's memory pressure", "container", g.id, "error", err)
	}
}

// addCounts adds what is counted only while a container is being watched.
func (i *Isolator) addCounts(u *isolator.Usage, g group) {
	i.mu.Lock()
	defer i.mu.Unlock()
	v := i.records[g.path()]
	if v == nil {
		return
	}
	if u.Perf = v.perf; v.pressure != nil {
		v.pressure.addTo(u)
	}
}

// wait returns the limitation when there is one, or nil if the container is cleaned up without one.
func (i *Isolator) wait(ctx context.Context, g group, h handle, v *record, signals <-chan struct{},
	evicted <-chan isolator.Limitation,
) *isolator.Limitation {
	var again <-chan time.Time
	checks := 0
	for {
		if reached := i.checkMemory(g, h); reached != nil {
			return reached
		}
		select {
		case _, ok := <-signals:
			if !ok {
				signals = nil
			}
			checks = checksAfterSignal
		case reached := <-evicted:
			return &reached
		case <-again:
			checks--
		case <-ctx.Done():
			return i.last(v)
		case <-v.cleaned:
			return i.last(v)
		}
		again = nil
		if checks > 0 {
			again = time.After(checkPause)
		}
	}
}

// last returns the limitation of a container that is gone or no longer watched.
func (i *Isolator) last(v *record) *isolator.Limitation {
	i.mu.Lock()
	defer i.mu.Unlock()
	return v.reached
}

// Version 1 signals before it kills and counts, so check the count for another second.
const (
	checkPause        = 10 * time.Millisecond
	checksAfterSignal = 100
)

// limitation returns a limitation with Mesos's message, unless the container was below its limit.
func (r memoryReport) limitation() isolator.Limitation {
	l := isolator.Limitation{Reason: isolator.LimitationMemory}
	if r.limit != nil && r.used != nil && !r.peakUnknown && *r.used < *r.limit-*r.limit/16 { // it has never been near its own limit
		l.Message = fmt.Sprintf("The machine ran out of memory, and the kernel killed this task, which used up to %d MB; %s",
			*r.used>>20, requestMore)
		return l
	}
	requested, used := "unlimited", "unknown"
	if r.limit != nil {
		l.Limit = *r.limit
		requested = megabytes(*r.limit)
		l.Resources, _ = resource.New(resource.Resource{ // a positive amount of mem is always valid
			Name: "mem", Kind: resource.KindScalar, Scalar: resource.Scalar(*r.limit / (1 << 10) * 1000 / (1 << 10)), //nolint:gosec // can't overflow
		})
	}
	if r.used != nil {
		l.Used = *r.used
		used = megabytes(*r.used)
	}
	l.Message = fmt.Sprintf("Memory limit exceeded: Requested: %s Maximum Used: %s\n\nMEMORY STATISTICS: \n%s\n", requested, used, r.stat)
	return l
}

func megabytes(n uint64) string {
	if n%(1<<20) == 0 {
		return fmt.Sprintf("%dMB", n>>20)
	}
	return fmt.Sprintf("%.2fMB", float64(n)/(1<<20))
}
