// Package cluster holds the allocator's state: agents, frameworks, used and borrowed resources, offer filters, and proposed allocations
// that await the host's answer. It keeps shares and quotas up to date, but makes no decisions. It may import share, quota and vector.
package cluster

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/quota"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/share"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Settings holds the validated configuration values that affect allocation decisions.
type Settings struct {
	Interval                      time.Duration
	MinAllocatable                []resource.Quantities
	FilterGPU                     bool
	FairnessExclude               []string
	RandomRoles, RandomFrameworks bool
}

// State is the cluster as the allocator sees it. Call Reset before the first use.
type State struct {
	Settings
	Random *rand.Rand

	Names      *vector.Names
	Tree       *share.Tree[Client]
	Quotas     *quota.Set
	Terms      quota.Terms
	Frameworks map[string]*Framework
	Agents     map[string]*Agent
	AgentList  []*Agent // in a reproducible order, unlike the map

	// These say which agents the next cycle looks at; see mark.go.
	Candidates []*Agent // marked for the next cycle
	Prompt     []*Agent // marked for an early cycle, which doesn't wait for the full allocation interval
	held       []*Agent // agents on which a quota is holding resources back
	Urgent     bool     // the next cycle doesn't have to wait for the interval

	// These limit the work for each principal; see effort.go.
	Efforts   map[string]*Effort // by principal
	Throttled []*Effort          // the principals that have used up their budget
	reorder   bool               // Throttled has changed since the tree was last sorted
	Asked     int                // number of clients that the current Allocate call has considered for an offer

	// These track when filters expire; see filter.go.
	Expiries  expiries
	compactAt int       // number of expiries at which to call Compact
	recounted time.Time // when Compact last ran because a principal exceeded its filter limits
	Expires   uint64    // number of calls of Expire

	Proposed map[uint64]proposal // by ID, until answered
	Orphans  map[string][]uint64 // IDs of unanswered proposals on removed agents, by agent; they don't count as allocated
	lastID   uint64

	BorrowingTasks int              // number of tasks that use borrowed resources; offers don't count
	borrowed       vector.Vector    // what the borrowing tasks use in total
	constrained    map[*Client]bool // the clients that have cached which agents satisfy their constraints
	DiskOnly       map[*Client]bool // the clients whose own minimum offer size can be met by disk alone
	Slots          slots
	numbers        uint64
	scratch        vector.Vector
}

// Reset forgets all agents and frameworks. It keeps the operator's lending settings (Terms), and doesn't reuse proposal IDs.
func (st *State) Reset() {
	st.Names = vector.NewNames()
	excluded := make(map[int]bool)
	for _, name := range st.FairnessExclude {
		excluded[st.Names.Of(name)] = true
	}
	st.Tree = share.NewTree(excluded, (*Client).takesPart)
	st.Tree.Random, st.Tree.RandomRoles, st.Tree.RandomFrameworks = st.Random, st.RandomRoles, st.RandomFrameworks
	st.Quotas, st.BorrowingTasks, st.borrowed = &quota.Set{}, 0, nil
	st.Frameworks, st.DiskOnly = make(map[string]*Framework), make(map[*Client]bool)
	st.Agents = make(map[string]*Agent)
	st.constrained, st.Efforts = make(map[*Client]bool), make(map[string]*Effort)
	st.AgentList, st.Throttled, st.Slots = nil, nil, slots{}
	st.Candidates, st.Prompt, st.held, st.Expiries = nil, nil, nil, nil
	st.Urgent, st.compactAt = true, LeastCompact
	st.Proposed, st.Orphans = make(map[uint64]proposal), make(map[string][]uint64)
}

// grant counts resources of the agent as allocated to the client.
func (st *State) grant(ag *Agent, c *Client, r resource.Resources) error {
	shared := st.sharedUses(ag, r)
	if err := ag.take(c, r); err != nil {
		return err
	}
	st.charge(ag, c, r, shared, 1)
	return nil
}

// free undoes grant.
func (st *State) free(ag *Agent, c *Client, r resource.Resources) error {
	shared := st.sharedUses(ag, r)
	if err := ag.release(c, r); err != nil {
		return err
	}
	st.charge(ag, c, r, shared, -1)
	return nil
}

func (st *State) charge(ag *Agent, c *Client, r resource.Resources, shared []share.SharedUse, sign int64) {
	st.scratch.Reset()
	st.scratch.Scalars(st.Names, r)
	st.Tree.Charge(c.Node, st.scratch, shared, sign)
	if st.Quotas.IsEmpty() {
		return
	}
	st.Quotas.CountUse(st.Names, &ag.Agent, &ag.Spare, c.Node.Quota, r, sign)
	if sign < 0 {
		st.ReleaseHeld()
	}
}

// sharedUses returns the shared volumes in r. A volume that r contains several times is listed that many times.
func (st *State) sharedUses(ag *Agent, r resource.Resources) []share.SharedUse {
	var uses []share.SharedUse
	for x := range r.Shared().All() {
		uses = append(uses, share.SharedUse{
			Key: ag.ID + "\x00" + x.Disk.Persistence.ID + "\x00" + x.ReservationRole(), Name: st.Names.Of(x.Name), Amount: int64(x.Scalar),
		})
	}
	return uses
}

// ReplaceQuotas replaces all quotas and recounts what roles consume.
func (st *State) ReplaceQuotas(in map[string]allocator.Quota) {
	st.Quotas = quota.NewSet(st.Names, in)
	st.Quotas.ApplyTerms(st.Names, st.Terms)
	for _, f := range st.Frameworks {
		for _, c := range f.Clients {
			c.findQuotas(st.Quotas)
		}
	}
	for _, ag := range st.AgentList {
		ag.Spare.Reset()
		st.countForQuotas(ag, 1)
		for _, u := range ag.Uses {
			st.Quotas.CountUse(st.Names, &ag.Agent, &ag.Spare, u.Client.Node.Quota, u.Resources, 1)
		}
	}
	st.MarkAll()
}

// BelowGuarantee reports whether an unmet guarantee applies to the node or to any of its descendants.
func (st *State) BelowGuarantee(n *share.Node[Client]) bool {
	return st.Quotas.AnyUnmet(n.Quota, n.Client == nil)
}

// AddAllocated counts resources as allocated to a framework. Each resource must have its allocation role.
func (st *State) AddAllocated(framework, agent string, r resource.Resources) error {
	ag := st.Agents[agent]
	if ag == nil {
		return fmt.Errorf("unknown agent %s", agent)
	}
	for _, role := range r.AllocationRoles() {
		if role == "" {
			return fmt.Errorf("resources %s of framework %s have no allocation role", r, framework)
		}
		part := r.AllocatedTo(role).Unallocate()
		if err := st.yield(ag, part.NonShared()); err != nil { // proposals never conflict over a shared volume
			return err
		}
		if err := st.grant(ag, st.Client(framework, role), part); err != nil {
			return err
		}
	}
	return nil
}

// Recover frees the resources of an offer or a task that has ended, and records whether the framework declined them.
func (st *State) Recover(now time.Time, u allocator.Recovered) error {
	ag, f := st.Agents[u.Agent], st.Frameworks[u.Framework]
	if ag == nil {
		return nil // the agent was removed, which already freed its resources
	}
	for _, role := range u.Resources.AllocationRoles() {
		var c *Client
		if f != nil {
			c = f.Find(role)
		}
		if c == nil {
			return fmt.Errorf("framework %s uses nothing in role %q", u.Framework, role)
		}
		part := u.Resources.AllocatedTo(role).Unallocate()
		declined := u.Filter != nil && ag.untouched(c, part)
		ag.Wasted(now, f.Principal, u.Offered)
		if takenBack := u.Filter == nil && u.Offered > 0; !declined && !takenBack { // a task has started or ended
			st.startOver(now, ag)
		}
		st.Returned(ag, declined)
		if err := st.free(ag, c, part); err != nil {
			return err
		}
		ag.vacate(now, c)
		if declined && c.Subscribed {
			st.Slots.Pass(ag, c)
			st.noteDeclined(c, part)
		}
		if u.Filter != nil && u.Filter.Refuse > 0 && c.Subscribed {
			st.FilterFor(now, ag, c, part, u.Filter.Refuse)
		}
		st.drop(c)
	}
	return nil
}

// Convert applies an operation that has changed an agent's resources, such as a reservation.
func (st *State) Convert(u allocator.Converted) error {
	ag := st.Agents[u.Agent]
	if ag == nil {
		return nil
	}
	total, err := ag.Total.Sub(u.From.Unallocate())
	if err != nil {
		return fmt.Errorf("convert resources on agent %s: %w", u.Agent, err)
	}
	if total, err = total.Add(u.To.Unallocate()); err != nil {
		return fmt.Errorf("convert resources on agent %s: %w", u.Agent, err)
	}
	var users []*Client
	if u.Framework != "" {
		if users, err = st.freeConverted(ag, u); err != nil {
			return err
		}
	}
	changed := ag.Agent
	changed.Total = total
	st.countTotal(ag, -1)
	ag.set(changed)
	st.countTotal(ag, 1)
	if u.Framework != "" { // do this after updating the agent, whose total must include the converted resources
		if err := st.AddAllocated(u.Framework, u.Agent, u.To); err != nil {
			return err
		}
	}
	for _, c := range users {
		st.drop(c)
	}
	st.Mark(ag)
	return nil
}

// freeConverted frees the resources that an operation has converted, and returns the clients that used them.
func (st *State) freeConverted(ag *Agent, u allocator.Converted) ([]*Client, error) {
	f := st.Frameworks[u.Framework]
	var users []*Client
	for _, role := range u.From.AllocationRoles() {
		var c *Client
		if f != nil {
			c = f.Find(role)
		}
		if c == nil {
			return nil, fmt.Errorf("framework %s uses nothing in role %q", u.Framework, role)
		}
		if err := st.free(ag, c, u.From.AllocatedTo(role).Unallocate()); err != nil {
			return nil, err
		}
		users = append(users, c)
	}
	return users, nil
}
