package drf

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/offer"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/preemption"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/request"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/usage"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Allocator implements allocator.Allocator. Create it with NewAllocator.
type Allocator struct {
	config Config

	cluster   *cluster.State
	offers    *offer.Offerer
	requests  *request.Queue
	preemptor *preemption.Preemptor

	recovery      recovery
	documents     documents
	accounting    accounting
	termsDocument []byte       // the last one that was read
	log           *slog.Logger // for what is wrong with that document; may be nil
}

var (
	_ allocator.Allocator     = (*Allocator)(nil)
	_ allocator.Lender        = (*Allocator)(nil)
	_ allocator.Rescinder     = (*Allocator)(nil)
	_ allocator.ShareReporter = (*Allocator)(nil)
)

// NewAllocator returns an allocator that doesn't know any agents or frameworks yet. Unlike New, it uses a
// seed of 0 as it is.
func NewAllocator(c Config) (*Allocator, error) {
	s, err := c.settings()
	if err != nil {
		return nil, err
	}
	state := &cluster.State{Settings: s, Random: rand.New(rand.NewPCG(c.Seed, c.Seed))} // needn't be secure
	a := &Allocator{config: c, cluster: state, offers: offer.NewOfferer(state)}
	a.requests = request.NewQueue(state, a.offers)
	a.accounting.recorder = newRecorder(c, "")
	a.Reset()
	return a, nil
}

// Reset implements allocator.Allocator. Answers to earlier proposals are ignored from now on. If the host
// accepted one of them, it reports that as Allocated.
func (a *Allocator) Reset() {
	a.record((*usage.Recorder).Reset)
	a.cluster.Reset()
	a.offers.Reset()
	a.requests.Reset()
	a.preemptor = preemption.New(a.cluster, a.requests)
	a.recovery = recovery{}
}

// Answer implements allocator.Allocator.
func (a *Allocator) Answer(r allocator.AnswerRequest) error {
	for _, answer := range r.Answers {
		freed, err := a.cluster.Answer(r.Now, answer)
		if err != nil {
			return err
		}
		a.requests.Stale = a.requests.Stale || freed
	}
	return nil
}

// Allocate implements allocator.Allocator. Owners come first, then requests, and what is left goes into ordinary offers.
func (a *Allocator) Allocate(ctx context.Context, r allocator.AllocateRequest) ([]allocator.Allocation, time.Time, error) {
	a.followUsage(r.Now)
	a.readTerms(r.Now)
	if a.paused(r.Now) {
		return nil, a.recovery.until, nil
	}
	a.cluster.Resume(r.Now)
	a.cluster.Expire(r.Now)
	a.preemptor.Run(r.Now)
	a.offers.Prepare(r.Now)
	out, err := a.requests.ServeIfDue(r.Now, r.Max)
	if err != nil {
		return nil, time.Time{}, err
	}
	out, err = a.offers.Run(ctx, r.Now, out, r.Max)
	if err != nil {
		return nil, time.Time{}, err
	}
	return out, a.preemptor.Next(a.requests.Next(r.Now, a.offers.Next(r.Now))), nil
}

// TakeBack implements allocator.Lender.
func (a *Allocator) TakeBack(_ context.Context, r allocator.TakeBackRequest) ([]allocator.Notice, error) {
	return a.preemptor.Notices(r.Max), nil
}

// Rescind implements allocator.Rescinder.
func (a *Allocator) Rescind(_ context.Context, r allocator.RescindRequest) ([]allocator.Rescission, error) {
	return a.preemptor.Rescissions(r.Max), nil
}

// Available returns the resources that are free on an agent, without shared volumes, and whether the agent
// is known. Tests and tools compare it with the host's accounting.
func (a *Allocator) Available(agent string) (free resource.Resources, known bool) {
	ag := a.cluster.Agents[agent]
	if ag == nil {
		return free, false
	}
	return ag.Total.NonShared().Minus(ag.Used), true
}

// New returns an allocator with the plugin's configuration. It replaces a seed of 0 with a random one.
func New(_ context.Context, host sdk.Host, c Config) (*Allocator, error) {
	if c.Seed == 0 {
		c.Seed = rand.Uint64() // needn't be secure
	}
	a, err := NewAllocator(c)
	if err != nil {
		return nil, err
	}
	a.accounting = accounting{writer: host.Documents, log: cmp.Or(host.Logger, slog.Default()), recorder: newRecorder(c, host.Instance)}
	a.log = host.Logger
	if c.RecordUsage && host.Documents == nil && !host.ToolsOnly {
		host.Warn(errors.New("this daemon has no shared documents for the plugin, so usage is lost when the plugin ends"), "record_usage")
	}
	if host.Logger != nil {
		host.Logger.Debug("allocator configured", "allocation_interval", c.AllocationInterval, "seed", c.Seed)
	}
	return a, nil
}

const (
	// defaultRecoveryFactor applies if agent_recovery_factor isn't set.
	defaultRecoveryFactor = 0.8
	// reconnectTime is how long a running agent may take to leave a dead leader.
	reconnectTime = 15 * time.Second
)

// recovery is the wait for agents after a failover of the master. Until most are back, roles seem to have less than
// they do: they would get more than their limits, and everything would be kept for guarantees that are already met.
type recovery struct {
	expected     int // agents that aren't back yet
	began, until time.Time
	over         bool
}

// paused reports whether offers have to wait for more agents.
func (a *Allocator) paused(now time.Time) bool {
	r := &a.recovery
	if r.began.IsZero() {
		r.began = now
	}
	wait := a.config.RecoveryTimeout
	// With three or four agents, the default fraction needs all of them, but one may have died with the old leader.
	if a.config.AgentRecoveryFactor == nil && r.expected == 1 && len(a.cluster.AgentList) >= 2 {
		wait = min(wait, reconnectTime)
	}
	r.until = r.began.Add(wait)
	r.over = r.over || a.cluster.Quotas.IsEmpty() || !now.Before(r.until) ||
		float64(len(a.cluster.AgentList)) >= a.config.recoveryFactor()*float64(len(a.cluster.AgentList)+r.expected)
	return !r.over
}

func (c Config) recoveryFactor() float64 {
	if c.AgentRecoveryFactor == nil {
		return defaultRecoveryFactor
	}
	return *c.AgentRecoveryFactor
}
