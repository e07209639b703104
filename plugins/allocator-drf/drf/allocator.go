package drf

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/usage"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Allocator implements allocator.Allocator. Create it with NewAllocator.
type Allocator struct {
	config   Config
	settings settings
	random   *rand.Rand

	documents  documents
	accounting accounting
	terms      terms
	lending    lendingState

	names      *names
	tree       *tree
	quotas     *quotas
	frameworks map[string]*framework
	agents     map[string]*agent
	// constrained are the clients for which it's known which agents satisfy their constraints.
	constrained map[*client]bool
	efforts     map[string]*effort // by principal
	waiting     []*effort          // those that have run out
	reorder     bool               // waiting has changed since the tree was last sorted
	slots       slots
	list        []*agent // in a reproducible order, unlike the map

	candidates []*agent  // marked for the next cycle
	prompt     []*agent  // marked for the next cycle, even if that comes before the interval is over
	held       []*agent  // agents with resources that a quota didn't allow to offer
	urgent     bool      // the next cycle doesn't have to wait for the interval
	lastCycle  time.Time // the last full one
	lastPrompt time.Time // the last cycle of any kind
	guarantees bool      // a client that wants offers may have less than its guarantee
	sweep      sweep
	recovery   recovery
	requests   requests
	cycle      *cycle // in progress, or nil
	expiries   expiries
	compactAt  int       // number of expiries at which to call compact
	recounted  time.Time // when a principal at its limit last caused a compact
	expires    uint64    // number of calls of expire

	proposed map[uint64]proposal // by ID, until answered
	orphans  map[string][]uint64 // IDs of uncounted proposals, by agent, for agents that were removed
	lastID   uint64
	visits   uint64
	asked    int // number of clients that the current call of Allocate has asked
	numbers  uint64
	scratch  vector
}

// proposal is an allocation that the host hasn't answered yet.
type proposal struct {
	agent     *agent
	client    *client
	resources resource.Resources
	lentOn    *agent // the agent whose loans include it; nil unless it's borrowed
	uncounted bool   // no longer counted as allocated; see orphan.go
}

var _ allocator.Allocator = (*Allocator)(nil)

// NewAllocator returns an allocator that doesn't know any agents or frameworks yet. Unlike New, it uses a
// seed of 0 as it is.
func NewAllocator(c Config) (*Allocator, error) {
	s, err := c.settings()
	if err != nil {
		return nil, err
	}
	a := &Allocator{config: c, settings: s, random: rand.New(rand.NewPCG(c.Seed, c.Seed))} // needn't be secure
	a.requests.pauses = make(map[pauseKey]time.Time)
	a.accounting.recorder = newRecorder(c, "")
	a.Reset()
	return a, nil
}

// Reset implements allocator.Allocator. Answers to earlier proposals are ignored from now on. If the host
// accepted one of them, it reports that as Allocated.
func (a *Allocator) Reset() {
	a.record((*usage.Recorder).Reset)
	a.names = newNames()
	excluded := make(map[int]bool)
	for _, name := range a.config.FairnessExclude {
		excluded[a.names.of(name)] = true
	}
	a.tree = newTree(excluded)
	a.tree.random, a.tree.randomRoles, a.tree.randomFrameworks = a.random, a.config.RoleSorter == "random", a.config.FrameworkSorter == "random"
	a.prompt, a.sweep, a.recovery = nil, sweep{}, recovery{}
	a.quotas, a.lending = &quotas{}, newLendingState(a.lending.pauses)
	a.requests = requests{changed: make(map[*agent]resource.Resources), backlogs: make(map[string]*backlog), pauses: a.requests.pauses}
	a.frameworks = make(map[string]*framework)
	a.agents = make(map[string]*agent)
	a.constrained, a.efforts = make(map[*client]bool), make(map[string]*effort)
	a.list, a.waiting, a.slots = nil, nil, slots{}
	a.candidates, a.held, a.cycle, a.expiries = nil, nil, nil, nil
	a.urgent, a.compactAt = true, leastCompact
	a.proposed, a.orphans = make(map[uint64]proposal), make(map[string][]uint64)
}

// Answer implements allocator.Allocator.
func (a *Allocator) Answer(r allocator.AnswerRequest) error {
	for _, answer := range r.Answers {
		p, found := a.proposed[answer.ID]
		if !found {
			continue
		}
		delete(a.proposed, answer.ID)
		a.answerBorrowed(p, answer)
		if p.uncounted {
			if err := a.answerUncounted(p, answer); err != nil {
				return err
			}
			continue
		}
		if answer.Accepted() {
			continue
		}
		if err := a.free(p.agent, p.client, p.resources); err != nil {
			return fmt.Errorf("undo allocation %d: %w", answer.ID, err)
		}
		a.requests.stale = true
		// An update with the cause of the refusal is on its way. Without the filter, the same proposal
		// would be made, and refused, again until it arrives.
		if p.client.subscribed { // a filter that holds must have a client in the tree
			a.filterFor(r.Now, p.agent, p.client, p.resources, 0)
		}
		// A tenant can cause refusals on purpose. Like an unused offer, each one makes others wait for this agent.
		if e := p.client.framework.effort; e != nil {
			p.agent.wasted(r.Now, e.principal, time.Nanosecond)
		}
		a.mark(p.agent)
		a.drop(p.client)
	}
	return nil
}

// mark makes the next cycle look at the agent.
func (a *Allocator) mark(ag *agent) {
	if !ag.candidate {
		ag.candidate = true
		a.candidates = append(a.candidates, ag)
	}
}

// markAll makes the next cycle look at all agents, without waiting for the interval. It's called if a
// framework wants offers that it didn't want before.
func (a *Allocator) markAll() {
	a.urgent = true
	for _, ag := range a.list {
		a.mark(ag)
	}
}

// grant counts resources of the agent as allocated to the client.
func (a *Allocator) grant(ag *agent, c *client, r resource.Resources) error {
	shared := a.sharedUses(ag, r)
	if err := ag.take(c, r); err != nil {
		return err
	}
	a.charge(ag, c, r, shared, 1)
	return nil
}

// free undoes grant.
func (a *Allocator) free(ag *agent, c *client, r resource.Resources) error {
	shared := a.sharedUses(ag, r)
	if err := ag.release(c, r); err != nil {
		return err
	}
	a.charge(ag, c, r, shared, -1)
	return nil
}

func (a *Allocator) charge(ag *agent, c *client, r resource.Resources, shared []sharedUse, sign int64) {
	a.scratch.reset()
	a.scratch.scalars(a.names, r)
	a.tree.charge(c.node, a.scratch, shared, sign)
	if a.quotas.isEmpty() {
		return
	}
	a.quotas.countUse(a.names, ag, c, r, sign)
	if sign < 0 {
		a.releaseHeld()
	}
}

// sharedUses returns the shared volumes among the resources, once for each copy.
func (a *Allocator) sharedUses(ag *agent, r resource.Resources) []sharedUse {
	var uses []sharedUse
	for x := range r.Shared().All() {
		uses = append(uses, sharedUse{
			key: ag.ID + "\x00" + x.Disk.Persistence.ID + "\x00" + x.ReservationRole(), name: a.names.of(x.Name), amount: int64(x.Scalar),
		})
	}
	return uses
}

// releaseHeld marks the agents that quotas have kept from being offered. It's called when there may be more
// room.
func (a *Allocator) releaseHeld() {
	for _, ag := range a.held {
		ag.held = false
		if !ag.gone {
			a.mark(ag)
		}
	}
	a.held = a.held[:0]
}

// hold remembers that a quota keeps some of the agent's resources from being offered.
func (a *Allocator) hold(ag *agent) {
	if !ag.held {
		ag.held = true
		a.held = append(a.held, ag)
	}
}
