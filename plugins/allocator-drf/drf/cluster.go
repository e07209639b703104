package drf

import (
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// agent is an agent and what's in use on it.
type agent struct {
	allocator.Agent
	uses    []use
	used    resource.Resources // sum of all uses, without allocation role
	free    resource.Resources // cached result of available
	kept    resource.Resources // for requests
	fresh   bool               // whether free is up to date
	bytes   int                // cached result of availableBytes, or 0
	filters []filter           // sorted by the number of their client
	expired uint64             // the last call of expire that removed its filters
	refused *refusal           // of the latest filter
	charges []*charge          // for refused, one for each principal
	loans   []*loan            // the parts of the uses that are borrowed
	spare   vector             // unreserved total minus use, if there are guarantees
	// passed has the slots of the clients that have declined some of the resources since all others were asked.
	passed   bits
	restarts int              // how often passed was cleared before all had been asked
	index    int              // in Allocator.list
	wastes   map[string]waste // by principal

	occupants []occupant
	ended     time.Time // when a task last ended

	ports map[string]uint64 // cached results of portsOf, or nil
	// longest is the length of the longest text that constraints compare.
	longest int
	// weight multiplies the effort to ask a client about this agent. It grows with the number of resources.
	weight int

	candidate bool // in Allocator.candidates
	prompt    bool // in Allocator.prompt
	declined  bool // it's there only because of declined offers
	declines  int  // how many more of them put it there
	held      bool // in Allocator.held
	gone      bool
}

// Available returns the resources that are free on an agent, without shared volumes, and whether the agent
// is known. Tests and tools compare it with the host's accounting.
func (a *Allocator) Available(agent string) (free resource.Resources, known bool) {
	ag := a.agents[agent]
	if ag == nil {
		return free, false
	}
	return ag.Total.NonShared().Minus(ag.used), true
}

// use is what one framework occupies on an agent in one role.
type use struct {
	client    *client
	resources resource.Resources   // without allocation role
	offers    []resource.Resources // the latest ones, which the framework may have used since
	asked     uint64               // the last sweep that asked to rescind its offers
}

func newAgent(a allocator.Agent) *agent {
	x := &agent{}
	x.set(a)
	return x
}

// set replaces the agent's description but not its uses.
func (a *agent) set(agent allocator.Agent) {
	a.Agent, a.longest = agent, longestText(&agent)
	a.fresh, a.weight = false, 1+agent.Total.Len()/fitResources
}

// available returns what is neither in use nor kept, without shared volumes.
func (a *agent) available() resource.Resources {
	if !a.fresh {
		a.free = a.Total.NonShared().Minus(a.used)
		if !a.kept.IsEmpty() {
			a.free = a.free.Minus(a.kept)
		}
		a.fresh, a.bytes, a.ports = true, 0, nil
	}
	return a.free
}

// availableBytes estimates the memory of what available returns.
func (a *agent) availableBytes() int {
	if free := a.available(); a.bytes == 0 {
		a.bytes = memoryOf(free)
	}
	return a.bytes
}

// take adds resources, which have no allocation role, to the client's use.
func (a *agent) take(c *client, r resource.Resources) error {
	used, err := a.used.Add(r)
	if err != nil {
		return fmt.Errorf("allocate %s on agent %s: %w", r, a.ID, err)
	}
	i := a.useOf(c)
	if i < 0 {
		a.uses = append(a.uses, use{client: c})
		i = len(a.uses) - 1
		c.uses++
	}
	sum, err := a.uses[i].resources.Add(r)
	if err != nil {
		return fmt.Errorf("allocate %s on agent %s: %w", r, a.ID, err)
	}
	a.uses[i].resources, a.used = sum, used
	a.free, a.fresh = resource.Resources{}, a.fresh && r.Equal(a.free) // most offers leave nothing
	return nil
}

// release removes resources, which have no allocation role, from the client's use.
func (a *agent) release(c *client, r resource.Resources) error {
	i := a.useOf(c)
	if i < 0 {
		return fmt.Errorf("free %s on agent %s: framework %s uses nothing there in role %s", r, a.ID, c.framework.ID, c.role)
	}
	rest, err := a.uses[i].resources.Sub(r)
	if err != nil {
		return fmt.Errorf("free resources on agent %s for framework %s: %w", a.ID, c.framework.ID, err)
	}
	// Minus instead of Sub: ports that two frameworks were given by mistake appear only once in the sum.
	a.used, a.fresh = a.used.Minus(r), false
	// Offers can be large, and one tiny task would keep them in memory.
	a.uses[i].offers = slices.DeleteFunc(a.uses[i].offers, func(o resource.Resources) bool { return !rest.Contains(o) })
	if a.uses[i].resources = rest; rest.IsEmpty() {
		a.uses = shrunk(slices.Delete(a.uses, i, i+1))
		c.uses--
	}
	return nil
}

func (a *agent) useOf(c *client) int {
	return slices.IndexFunc(a.uses, func(u use) bool { return u.client == c })
}

// framework is a scheduler. If it hasn't subscribed, only its uses are known.
type framework struct {
	allocator.Framework      // without constraints, which the clients have
	known               bool // has subscribed
	requested           bool // has said what it waits for, even if that was nothing
	clients             []*client
	byRole              map[string]*client
	effort              *effort // shared with the other frameworks of the principal; nil if there is no limit
}

// client is a framework in one of its roles. Offers go to clients.
type client struct {
	number       uint64 // unique
	framework    *framework
	role         string
	node         *node
	uses         int // number of agents where it uses something
	subscribed   bool
	suppressed   bool
	countsRanges bool // checking its own minimums may require counting ranges
	constraints  constraints
	effort       int    // to ask whether it can be offered an agent
	slot         int    // in agent.passed, or 0
	generation   uint64 // filters of earlier generations are no longer in effect
	visit        uint64 // the last visit (see Allocator.visit) that considered the client

	request     *request // or nil
	occupied    vector   // by its tasks and executors
	launched    vector   // the sum of all increases of occupied
	borrowVisit uint64   // the last one that considered it for a borrowed offer
	content     contentment
}

// wants reports whether the client takes offers at all.
func (c *client) wants() bool {
	return c.framework.known && c.subscribed && c.framework.Active && !c.suppressed
}

// takesPart reports whether the client belongs in the tree's order.
func (c *client) takesPart() bool {
	return c.wants() && (c.framework.effort == nil || !c.framework.effort.waiting)
}

// find returns the framework's client for a role, or nil.
func (f *framework) find(role string) *client { return f.byRole[role] }
