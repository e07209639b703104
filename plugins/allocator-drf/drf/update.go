package drf

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Update implements allocator.Allocator.
func (a *Allocator) Update(r allocator.UpdateRequest) error {
	a.requests.stale, a.requests.updated = true, r.Now
	a.recordUpdates(r)
	for _, u := range r.Updates {
		if err := a.apply(r.Now, u); err != nil {
			return fmt.Errorf("apply %T: %w", u, err)
		}
	}
	a.lending.changed = true
	a.sweep.active = !a.quotas.isEmpty()
	return nil
}

func (a *Allocator) apply(now time.Time, u allocator.Update) error {
	switch u := u.(type) {
	case allocator.AgentAdded:
		return a.addAgent(u)
	case allocator.AgentChanged:
		return a.changeAgent(u)
	case allocator.AgentRemoved:
		a.removeAgent(u.ID)
	case allocator.FrameworkAdded:
		a.setFramework(u.Framework)
	case allocator.FrameworkChanged:
		a.setFramework(u.Framework)
	case allocator.FrameworkRemoved:
		a.removeFramework(u.ID)
	case allocator.Revived:
		a.revive(u)
	case allocator.Allocated:
		return a.allocated(u.Framework, u.Agent, u.Resources)
	case allocator.Recovered:
		return a.recovered(now, u)
	case allocator.Converted:
		return a.converted(u)
	case allocator.WeightsChanged:
		return a.setWeights(u.Weights)
	case allocator.QuotaChanged:
		a.setQuotas(now, u.Quotas)
	case allocator.Waiting:
		a.setWaiting(now, u)
	case allocator.InUse:
		a.setInUse(now, u)
	case allocator.AgentsExpected:
		a.recovery.expected = u.Count
	case allocator.Borrowed, allocator.Returned, allocator.BorrowedOffer, allocator.OfferSettled, allocator.Noticed:
		a.applyLending(u)
	default:
		// Requested doesn't matter here. Nor do kinds of updates that newer hosts send:
		// an error would make the host send everything again, over and over.
	}
	return nil
}

func (a *Allocator) setWeights(weights map[string]float64) error {
	for role, w := range weights {
		if !(w > 0) || math.IsInf(w, 0) {
			return fmt.Errorf("invalid weight %v for role %s", w, role)
		}
	}
	a.tree.setWeights(weights)
	a.requests.divided = time.Time{}
	return nil
}

// setQuotas replaces all quotas and recounts what roles consume.
func (a *Allocator) setQuotas(now time.Time, in map[string]allocator.Quota) {
	a.unkeepAll() // the old quotas count it
	a.requests.divided = time.Time{}
	a.quotas = newQuotas(a.names, in)
	a.applyTerms()
	for _, f := range a.frameworks {
		for _, c := range f.clients {
			c.findQuotas(a.quotas)
		}
	}
	for _, ag := range a.list {
		ag.spare.reset()
		a.quotas.countTotal(a.names, ag, 1)
		for _, u := range ag.uses {
			a.quotas.countUse(a.names, ag, u.client, u.resources, 1)
		}
	}
	a.sweep.restart(now)
	a.sweep.next = now
	a.markAll()
}

// countTotal adds the agent's total resources to the cluster's, or subtracts them if sign is -1.
func (a *Allocator) countTotal(ag *agent, sign int64) {
	a.scratch.reset()
	a.scratch.scalars(a.names, ag.Total)
	for x := range ag.Total.Shared().All() {
		a.scratch.add(a.names.of(x.Name), int64(x.Scalar))
	}
	a.tree.total.addAll(a.scratch, sign)
	a.tree.stale = true
	if !a.quotas.isEmpty() {
		a.quotas.countTotal(a.names, ag, sign)
		a.releaseHeld()
	}
}

func (a *Allocator) addAgent(u allocator.AgentAdded) error {
	a.removeAgent(u.Agent.ID)
	ag := newAgent(u.Agent)
	a.agents[ag.ID] = ag
	ag.index = len(a.list)
	a.list = append(a.list, ag)
	a.countTotal(ag, 1)
	for _, one := range u.Uses {
		if err := a.allocated(one.Framework, ag.ID, one.Resources); err != nil {
			return err
		}
	}
	if err := a.adopt(ag); err != nil {
		return err
	}
	a.urgent = true
	a.mark(ag)
	return nil
}

func (a *Allocator) changeAgent(u allocator.AgentChanged) error {
	ag := a.agents[u.Agent.ID]
	if ag == nil {
		return fmt.Errorf("unknown agent %s", u.Agent.ID)
	}
	if !sameProperties(&ag.Agent, &u.Agent) {
		a.recheck(ag.index)
	}
	a.countTotal(ag, -1)
	ag.set(u.Agent)
	a.countTotal(ag, 1)
	if u.ClearFilters {
		ag.filters = nil
	}
	a.urgent = true
	a.mark(ag)
	return nil
}

func (a *Allocator) removeAgent(id string) {
	ag := a.agents[id]
	if ag == nil {
		return
	}
	for _, o := range slices.Backward(ag.occupants) {
		ag.occupy(ag.ended, o.client, nil)
	}
	uses := ag.uses
	ag.uses = nil
	for _, u := range uses {
		u.client.uses--
		a.charge(ag, u.client, u.resources, a.sharedUses(ag, u.resources), -1)
		a.drop(u.client)
	}
	a.orphan(ag)
	a.countTotal(ag, -1)
	a.lending.forgetLoans(ag)
	ag.gone, ag.filters = true, nil // expiries keep the agent in memory
	delete(a.agents, id)
	last := a.list[len(a.list)-1]
	a.recheck(ag.index)
	a.recheck(last.index)
	a.list[ag.index], last.index = last, ag.index
	a.list = a.list[:len(a.list)-1]
}

// allocated counts resources as the framework's. They have the role they're allocated to.
func (a *Allocator) allocated(framework, agent string, r resource.Resources) error {
	ag := a.agents[agent]
	if ag == nil {
		return fmt.Errorf("unknown agent %s", agent)
	}
	for _, role := range r.AllocationRoles() {
		if role == "" {
			return fmt.Errorf("resources %s of framework %s have no allocation role", r, framework)
		}
		part := r.AllocatedTo(role).Unallocate()
		if err := a.yield(ag, part.NonShared()); err != nil { // no proposal is in the way of a shared volume
			return err
		}
		if err := a.grant(ag, a.client(framework, role), part); err != nil {
			return err
		}
	}
	return nil
}

func (a *Allocator) recovered(now time.Time, u allocator.Recovered) error {
	ag, f := a.agents[u.Agent], a.frameworks[u.Framework]
	if ag == nil {
		return nil // removed along with its uses
	}
	for _, role := range u.Resources.AllocationRoles() {
		var c *client
		if f != nil {
			c = f.find(role)
		}
		if c == nil {
			return fmt.Errorf("framework %s uses nothing in role %q", u.Framework, role)
		}
		part := u.Resources.AllocatedTo(role).Unallocate()
		declined := u.Filter != nil && ag.untouched(c, part)
		ag.wasted(now, f.Principal, u.Offered)
		if takenBack := u.Filter == nil && u.Offered > 0; !declined && !takenBack { // a task has started or ended
			a.startOver(now, ag)
		}
		a.returned(ag, declined)
		if err := a.free(ag, c, part); err != nil {
			return err
		}
		ag.vacate(now, c)
		if declined && c.subscribed {
			a.slots.pass(ag, c)
			a.noteDeclined(c, part)
		}
		if u.Filter != nil && u.Filter.Refuse > 0 && c.subscribed {
			a.filterFor(now, ag, c, part, u.Filter.Refuse)
		}
		a.drop(c)
	}
	return nil
}

func (a *Allocator) converted(u allocator.Converted) error {
	ag := a.agents[u.Agent]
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
	var users []*client
	if u.Framework != "" {
		if users, err = a.freeConverted(ag, u); err != nil {
			return err
		}
	}
	changed := ag.Agent
	changed.Total = total
	a.countTotal(ag, -1)
	ag.set(changed)
	a.countTotal(ag, 1)
	if u.Framework != "" { // only now does the agent have what the framework gets
		if err := a.allocated(u.Framework, u.Agent, u.To); err != nil {
			return err
		}
	}
	for _, c := range users {
		a.drop(c)
	}
	a.mark(ag)
	return nil
}

// freeConverted frees what an operation has changed, and returns the clients that used it.
func (a *Allocator) freeConverted(ag *agent, u allocator.Converted) ([]*client, error) {
	f := a.frameworks[u.Framework]
	var users []*client
	for _, role := range u.From.AllocationRoles() {
		var c *client
		if f != nil {
			c = f.find(role)
		}
		if c == nil {
			return nil, fmt.Errorf("framework %s uses nothing in role %q", u.Framework, role)
		}
		if err := a.free(ag, c, u.From.AllocatedTo(role).Unallocate()); err != nil {
			return nil, err
		}
		users = append(users, c)
	}
	return users, nil
}
