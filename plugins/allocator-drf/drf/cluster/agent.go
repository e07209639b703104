package cluster

import (
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Agent is an agent and what's in use on it.
type Agent struct {
	allocator.Agent
	Uses    []Use
	Used    resource.Resources // sum of all uses, without allocation role
	free    resource.Resources // cached result of Available
	Kept    resource.Resources // resources that are set aside for requests
	Fresh   bool               // whether free is up to date
	bytes   int                // cached result of AvailableBytes, or 0
	Filters []Filter           // sorted by Client.Number
	expired uint64             // the value of State.Expires when Expire last cleaned up Filters
	refused *Refusal           // the resources of the latest filter
	charges []*charge          // each principal's memory charge for a.refused
	Loans   []*Loan            // the borrowed resources on this agent; Uses includes them too
	Spare   vector.Vector      // the free, unreserved amounts; only tracked if there are guarantees
	// Passed has a bit for each client that has declined this agent in the current round. A round ends when all clients have been asked.
	Passed   bits
	Restarts int              // how often Passed was cleared before all clients had been asked
	Index    int              // the agent's index in State.AgentList
	wastes   map[string]waste // how long each principal has held offers on this agent without using them

	occupants []occupant
	Ended     time.Time // when a task last ended

	ports map[string]uint64 // cached results of portsOf, or nil
	// longest is the length of the longest string on this agent that a constraint could be matched against.
	longest int
	// Weight multiplies the cost (Client.Effort) of checking this agent for a client. It grows with the agent's number of resources.
	Weight int

	Candidate bool // the agent is in State.Candidates
	Prompt    bool // the agent is in State.Prompt
	Declined  bool // the agent is in State.Prompt only because of declined offers
	declines  int  // how many more declines may get the agent offered again early, by putting it in State.Prompt
	Held      bool // the agent is in State.held
	Gone      bool
}

// Use is what one framework occupies on an agent in one role.
type Use struct {
	Client    *Client
	Resources resource.Resources   // without allocation role
	offers    []resource.Resources // the latest offers; the framework may have used them since
	Asked     uint64               // the number of the last sweep that asked to rescind this Use's offers
}

func newAgent(a allocator.Agent) *Agent {
	x := &Agent{}
	x.set(a)
	return x
}

func (a *Agent) set(agent allocator.Agent) {
	a.Agent, a.longest = agent, longestText(&agent)
	a.Fresh, a.Weight = false, 1+agent.Total.Len()/fitResources
}

// Available returns the resources that are neither in use nor set aside for requests. It leaves out shared volumes.
func (a *Agent) Available() resource.Resources {
	if !a.Fresh {
		a.free = a.Total.NonShared().Minus(a.Used)
		if !a.Kept.IsEmpty() {
			a.free = a.free.Minus(a.Kept)
		}
		a.Fresh, a.bytes, a.ports = true, 0, nil
	}
	return a.free
}

// AvailableBytes estimates how much memory the result of Available takes.
func (a *Agent) AvailableBytes() int {
	if free := a.Available(); a.bytes == 0 {
		a.bytes = memoryOf(free)
	}
	return a.bytes
}

// take adds resources to the client's Use. The resources must not have an allocation role.
func (a *Agent) take(c *Client, r resource.Resources) error {
	used, err := a.Used.Add(r)
	if err != nil {
		return fmt.Errorf("allocate %s on agent %s: %w", r, a.ID, err)
	}
	i := a.UseOf(c)
	if i < 0 {
		a.Uses = append(a.Uses, Use{Client: c})
		i = len(a.Uses) - 1
		c.uses++
	}
	sum, err := a.Uses[i].Resources.Add(r)
	if err != nil {
		return fmt.Errorf("allocate %s on agent %s: %w", r, a.ID, err)
	}
	a.Uses[i].Resources, a.Used = sum, used
	a.free, a.Fresh = resource.Resources{}, a.Fresh && r.Equal(a.free) // if r took everything, as most offers do, the cache stays valid
	return nil
}

// release removes resources from the client's Use. The resources must not have an allocation role.
func (a *Agent) release(c *Client, r resource.Resources) error {
	i := a.UseOf(c)
	if i < 0 {
		return fmt.Errorf("free %s on agent %s: framework %s uses nothing there in role %s", r, a.ID, c.Framework.ID, c.Role)
	}
	rest, err := a.Uses[i].Resources.Sub(r)
	if err != nil {
		return fmt.Errorf("free resources on agent %s for framework %s: %w", a.ID, c.Framework.ID, err)
	}
	// Use Minus, because Sub could fail here: if two frameworks were given the same port by mistake, a.Used has that port only once.
	a.Used, a.Fresh = a.Used.Minus(r), false
	// Forget offers that are no longer part of this Use. Otherwise, one tiny task would keep large offers in memory.
	a.Uses[i].offers = slices.DeleteFunc(a.Uses[i].offers, func(o resource.Resources) bool { return !rest.Contains(o) })
	if a.Uses[i].Resources = rest; rest.IsEmpty() {
		a.Uses = vector.Shrunk(slices.Delete(a.Uses, i, i+1))
		c.uses--
	}
	return nil
}

// UseOf returns the client's index in a.Uses, or -1.
func (a *Agent) UseOf(c *Client) int {
	return slices.IndexFunc(a.Uses, func(u Use) bool { return u.Client == c })
}

// AddAgent adds an agent with its uses. It replaces an agent with the same ID.
func (st *State) AddAgent(u allocator.AgentAdded) error {
	st.RemoveAgent(u.Agent.ID)
	ag := newAgent(u.Agent)
	st.Agents[ag.ID] = ag
	ag.Index = len(st.AgentList)
	st.AgentList = append(st.AgentList, ag)
	st.countTotal(ag, 1)
	for _, one := range u.Uses {
		if err := st.AddAllocated(one.Framework, ag.ID, one.Resources); err != nil {
			return err
		}
	}
	if err := st.adopt(ag); err != nil {
		return err
	}
	st.Urgent = true
	st.Mark(ag)
	return nil
}

// ChangeAgent replaces the description of an agent.
func (st *State) ChangeAgent(u allocator.AgentChanged) error {
	ag := st.Agents[u.Agent.ID]
	if ag == nil {
		return fmt.Errorf("unknown agent %s", u.Agent.ID)
	}
	if !sameProperties(&ag.Agent, &u.Agent) {
		st.recheck(ag.Index)
	}
	st.countTotal(ag, -1)
	ag.set(u.Agent)
	st.countTotal(ag, 1)
	if u.ClearFilters {
		ag.Filters = nil
	}
	st.Urgent = true
	st.Mark(ag)
	return nil
}

// RemoveAgent removes an agent, and frees its uses and loans.
func (st *State) RemoveAgent(id string) {
	ag := st.Agents[id]
	if ag == nil {
		return
	}
	for _, o := range slices.Backward(ag.occupants) {
		ag.occupy(ag.Ended, o.client, nil)
	}
	uses := ag.Uses
	ag.Uses = nil
	for _, u := range uses {
		u.Client.uses--
		st.charge(ag, u.Client, u.Resources, st.sharedUses(ag, u.Resources), -1)
		st.drop(u.Client)
	}
	st.orphan(ag)
	st.countTotal(ag, -1)
	st.forgetLoans(ag)
	ag.Gone, ag.Filters = true, nil // free the filters now, because entries in State.Expiries may still point to the agent
	delete(st.Agents, id)
	last := st.AgentList[len(st.AgentList)-1]
	st.recheck(ag.Index)
	st.recheck(last.Index)
	st.AgentList[ag.Index], last.Index = last, ag.Index
	st.AgentList = st.AgentList[:len(st.AgentList)-1]
}

// countTotal adds the agent's total resources to the cluster's, or subtracts them if sign is -1.
func (st *State) countTotal(ag *Agent, sign int64) {
	st.scratch.Reset()
	st.scratch.Scalars(st.Names, ag.Total)
	for x := range ag.Total.Shared().All() {
		st.scratch.Add(st.Names.Of(x.Name), int64(x.Scalar))
	}
	st.Tree.Total.AddAll(st.scratch, sign)
	st.Tree.Stale = true
	if !st.Quotas.IsEmpty() {
		st.countForQuotas(ag, sign)
		st.ReleaseHeld()
	}
}

// countForQuotas adds the agent's resources and loans to the quotas' counts, or subtracts them if sign is -1.
func (st *State) countForQuotas(ag *Agent, sign int64) {
	st.Quotas.CountTotal(st.Names, &ag.Agent, &ag.Spare, sign)
	for _, l := range ag.Loans {
		st.Quotas.CountLoan(&ag.Agent, l.Role, l.Amounts, sign)
	}
}

// occupant is what a client's tasks and executors occupy on an agent. Unlike a Use, it doesn't include offers.
type occupant struct {
	client  *Client
	amounts vector.Vector
}

// SetInUse updates the record of what a framework's tasks and executors occupy on an agent.
func (st *State) SetInUse(now time.Time, u allocator.InUse) {
	f, ag := st.Frameworks[u.Framework], st.Agents[u.Agent]
	if f == nil || ag == nil {
		return
	}
	for role, part := range u.Resources.ByAllocationRole {
		if c := f.Find(role); c != nil {
			st.scratch.Reset()
			st.scratch.Scalars(st.Names, part)
			ag.occupy(now, c, st.scratch)
		}
	}
	for _, o := range slices.Backward(ag.occupants) {
		if o.client.Framework == f && u.Resources.AllocatedTo(o.client.Role).IsEmpty() {
			ag.occupy(now, o.client, nil)
		}
	}
}

// occupy sets the amounts that a client occupies on the agent, and updates the totals in the tree.
func (a *Agent) occupy(now time.Time, c *Client, amounts vector.Vector) {
	i := a.occupantOf(c)
	if i < 0 {
		if amounts.IsZero() {
			return
		}
		i, a.occupants = len(a.occupants), append(a.occupants, occupant{client: c})
	}
	o := &a.occupants[i]
	for name := range max(len(amounts), len(o.amounts)) {
		change := amounts.Get(name) - o.amounts.Get(name)
		switch {
		case change == 0:
			continue
		case change > 0:
			c.Launched.Add(name, change)
		default:
			a.Ended = now
		}
		o.amounts.Add(name, change)
		c.Occupied.Add(name, change)
		for n := c.Node; n != nil; n = n.Parent {
			n.Occupied.Add(name, change)
		}
	}
	if amounts.IsZero() {
		a.occupants = slices.Delete(a.occupants, i, i+1)
	}
}

// vacate removes a client from a.occupants if the client no longer holds any resources on the agent. It doesn't wait for the
// host's InUse update, because that update may come too late.
func (a *Agent) vacate(now time.Time, c *Client) {
	if len(a.occupants) > 0 && a.UseOf(c) < 0 {
		a.occupy(now, c, nil)
	}
}

func (a *Agent) occupantOf(c *Client) int {
	return slices.IndexFunc(a.occupants, func(o occupant) bool { return o.client == c })
}

// OfferedTo returns how much of the agent is in the client's outstanding offers.
func (st *State) OfferedTo(c *Client, ag *Agent) (offered vector.Vector) {
	i := ag.UseOf(c)
	if i < 0 {
		return nil
	}
	offered.Scalars(st.Names, ag.Uses[i].Resources.Filter(vector.Fungible))
	if i = ag.occupantOf(c); i >= 0 {
		return offered.Beyond(ag.occupants[i].amounts)
	}
	return offered
}

// AmountsFor returns the amounts in r that the client is able to use. It counts only fungible resources.
func (st *State) AmountsFor(c *Client, r resource.Resources) (amounts vector.Vector) {
	for x := range c.Framework.Capabilities.Usable(r.AllocatableTo(c.Role)).All() {
		if vector.Fungible(x) {
			amounts.Add(st.Names.Of(x.Name), int64(x.Scalar))
		}
	}
	return amounts
}
