// Package slack lends the CPUs and memory that containers hold but don't use. It imports only the SDK.
package slack

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/oversubscription"
)

// Config is the plugin's config block.
type Config struct {
	Interval time.Duration `config:"interval" default:"2s" doc:"How often containers are measured."`
	Window   time.Duration `config:"window" default:"5m" doc:"How long something must be unused before it's lent. A peak counts for one to two windows."`
	Headroom float64       `config:"headroom" default:"0.2" doc:"The share of each container's resources that is kept free above its peak."`
}

// lent lists the resources to lend. Estimates are multiples of a step, because each change rescinds offers.
var lent = [...]struct {
	name string
	step float64
}{cpus: {"cpus", 0.1}, mem: {"mem", 32}}

const (
	cpus = iota
	mem
)

// epsilon is less than the precision of resources, and more than rounding errors.
const epsilon = 1e-6

// Estimator implements oversubscription.Estimator.
type Estimator struct {
	config Config

	mu    sync.Mutex
	known map[string]*history
	seen  int // how many containers there have been
}

// New returns an Estimator that knows no containers yet.
func New(_ context.Context, _ sdk.Host, c Config) (*Estimator, error) {
	switch {
	case c.Interval < oversubscription.MinInterval || c.Interval > oversubscription.MaxInterval:
		return nil, sdk.Errorf(sdk.InvalidArgument, "interval must be between %s and %s", oversubscription.MinInterval, oversubscription.MaxInterval)
	case c.Window < c.Interval:
		return nil, sdk.Errorf(sdk.InvalidArgument, "window must be at least as long as interval")
	case c.Headroom < 0 || c.Headroom >= 1:
		return nil, sdk.Errorf(sdk.InvalidArgument, "headroom must be at least 0 and less than 1")
	}
	return &Estimator{config: c}, nil
}

// Estimate implements oversubscription.Estimator.
func (e *Estimator) Estimate(_ context.Context, r oversubscription.EstimateRequest) (oversubscription.Estimate, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.observe(r.Containers)
	out := oversubscription.Estimate{Interval: e.config.Interval}
	for i, l := range lent {
		out.Revocable = append(out.Revocable, oversubscription.Amount{Name: l.name, Value: math.Floor(e.slack(r, i)/l.step+epsilon) * l.step})
	}
	out.Preempt = e.victims(r)
	return out, nil
}

// observe adds measurements, and forgets the containers that have ended.
func (e *Estimator) observe(all []oversubscription.Container) {
	known := make(map[string]*history, len(all))
	for _, c := range all {
		h := e.known[c.ID]
		if h == nil {
			e.seen++
			h = &history{number: e.seen}
		}
		h.add(c, e.config.Window)
		known[c.ID] = h
	}
	e.known = known
}

// slack returns how much of a resource has been unused for a whole window. Borrowers lend nothing.
func (e *Estimator) slack(r oversubscription.EstimateRequest, i int) float64 {
	unused, room := 0.0, r.Total.Amount(lent[i].name).Float()
	for _, c := range r.Containers {
		h, own := e.known[c.ID], c.Resources.NonRevocable().Amount(lent[i].name).Float()
		if own == 0 {
			continue
		}
		needed := need(max(h.peak[i], h.previous[i]), own, e.config.Headroom)
		room -= needed
		if h.complete && !c.Preemptible() {
			unused += max(own-needed, 0)
		}
	}
	return max(min(unused, room), 0)
}

// need adds headroom to what a container uses, as far as it owns that much.
func need(used, own, headroom float64) float64 { return max(used, min(used+own*headroom, own)) }

// shortage returns how much more of a resource is needed and borrowed than the agent has. Only half of the headroom counts, so that
// a small rise preempts nobody.
func (e *Estimator) shortage(r oversubscription.EstimateRequest, i int) float64 {
	short := -r.Total.Amount(lent[i].name).Float()
	for _, c := range r.Containers {
		if own := c.Resources.NonRevocable().Amount(lent[i].name).Float(); own > 0 {
			used := e.known[c.ID].now[i]
			if e.borrowed(c, i) > 0 { // an executor can have both kinds; the rest counts as borrowed
				used = min(used, own)
			}
			short += need(used, own, e.config.Headroom/2)
		}
		short += e.borrowed(c, i)
	}
	return short
}

// borrowed returns how much of a revocable resource a container holds. If its use exceeds its non-revocable amount by more, it returns that.
func (e *Estimator) borrowed(c oversubscription.Container, i int) float64 {
	if held := c.Resources.Revocable().Amount(lent[i].name); held > 0 {
		return max(held.Float(), e.known[c.ID].now[i]-c.Resources.NonRevocable().Amount(lent[i].name).Float())
	}
	return 0
}

// victims chooses borrowers until nothing is short. The newest come first, because they lose the least work.
func (e *Estimator) victims(r oversubscription.EstimateRequest) (out []oversubscription.Preemption) {
	short := amounts{e.shortage(r, cpus), e.shortage(r, mem)}
	newest := func(a, b oversubscription.Container) int {
		return cmp.Compare(e.known[b.ID].number, e.known[a.ID].number)
	}
	for _, c := range slices.SortedFunc(slices.Values(r.Containers), newest) {
		for i, l := range lent {
			if short[i] > epsilon && e.borrowed(c, i) > 0 {
				out = append(out, oversubscription.Preemption{Container: c.ID, Reason: fmt.Sprintf("the agent is short of %.3f %s", short[i], l.name)})
				short = amounts{short[cpus] - e.borrowed(c, cpus), short[mem] - e.borrowed(c, mem)}
				break
			}
		}
	}
	return out
}
