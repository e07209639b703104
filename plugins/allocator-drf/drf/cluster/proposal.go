package cluster

import (
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// proposal is an allocation that the host hasn't answered yet.
type proposal struct {
	agent     *Agent
	client    *Client
	resources resource.Resources
	lentOn    *Agent // the agent whose Loans include the proposal; nil unless the proposal is borrowed
	uncounted bool   // no longer counted as allocated; see below
}

// Propose creates an allocation for the host to accept or refuse. Its resources count as allocated while the answer is pending.
func (st *State) Propose(
	ag *Agent, c *Client, offer resource.Resources, borrowed bool,
) (allocator.Allocation, error) {
	if err := st.grant(ag, c, offer); err != nil {
		return allocator.Allocation{}, err
	}
	if ag.remember(c, offer); st.mustGoAround(ag) {
		st.Slots.Pass(ag, c)
	}
	p := proposal{agent: ag, client: c, resources: offer}
	if borrowed {
		p.lentOn = ag
		st.CountBorrowedOffer(ag, c.offersKey(), offer, 1)
	}
	st.lastID++
	st.Proposed[st.lastID] = p
	return allocator.Allocation{
		ID: st.lastID, Framework: c.Framework.ID, Role: c.Role, Agent: ag.ID, Resources: offer, Borrowed: borrowed,
	}, nil
}

// Answer applies the host's answer to a proposal, and reports whether a refusal has freed resources.
func (st *State) Answer(now time.Time, answer allocator.Answer) (freed bool, err error) {
	p, found := st.Proposed[answer.ID]
	if !found {
		return false, nil
	}
	delete(st.Proposed, answer.ID)
	st.answerBorrowed(p, answer)
	if p.uncounted {
		return false, st.answerUncounted(p, answer)
	}
	if answer.Accepted() {
		return false, nil
	}
	if err := st.free(p.agent, p.client, p.resources); err != nil {
		return false, fmt.Errorf("undo allocation %d: %w", answer.ID, err)
	}
	// The host is about to send an update that explains the refusal. Until then, a filter keeps the allocator from
	// making the same proposal over and over.
	if p.client.Subscribed { // a filter needs its client in the tree, and st.drop below may remove an unsubscribed client
		st.FilterFor(now, p.agent, p.client, p.resources, 0)
	}
	// A tenant can cause refusals on purpose to make others wait for this agent. So count a refusal as an unused offer.
	if e := p.client.Framework.Effort; e != nil {
		p.agent.Wasted(now, e.principal, time.Nanosecond)
	}
	st.Mark(p.agent)
	st.drop(p.client)
	return true, nil
}

// A proposal normally counts as allocated until the host answers it. But in the meantime, the agent may be removed, or
// the resources may turn out to belong to somebody else. The proposal is then "uncounted". The host will probably
// refuse it, but may accept it if the agent has come back or the resources are free again.

// proposalsOn returns the IDs of the counted proposals on an agent, the oldest first.
func (st *State) proposalsOn(ag *Agent) []uint64 {
	var ids []uint64
	for id, p := range st.Proposed {
		if p.agent == ag && !p.uncounted {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// orphan marks the proposals on a removed agent as no longer allocated. Call it after freeing the resources in use on the
// agent. The proposals are kept in st.Orphans, in case the agent comes back before the host answers them.
func (st *State) orphan(ag *Agent) {
	for _, id := range st.proposalsOn(ag) {
		p := st.Proposed[id]
		p.uncounted = true
		st.Proposed[id] = p
		st.Orphans[ag.ID] = append(st.Orphans[ag.ID], id)
	}
}

// adopt counts the orphaned proposals as allocated again when their agent comes back. It skips those that no longer fit.
func (st *State) adopt(ag *Agent) error {
	ids := st.Orphans[ag.ID]
	delete(st.Orphans, ag.ID)
	for _, id := range ids {
		if p, open := st.Proposed[id]; open && ag.Available().Contains(p.resources) {
			if err := st.count(ag, id, p); err != nil {
				return err
			}
			p.agent, p.client, p.uncounted = ag, st.Client(p.client.Framework.ID, p.client.Role), false
			st.Proposed[id] = p
		}
	}
	return nil
}

func (st *State) count(ag *Agent, id uint64, p proposal) error {
	if err := st.grant(ag, st.Client(p.client.Framework.ID, p.client.Role), p.resources); err != nil {
		return fmt.Errorf("count allocation %d on agent %s: %w", id, ag.ID, err)
	}
	return nil
}

// yield makes room for resources that the host says are in use. It stops counting proposals as allocated, newest first, until r fits.
func (st *State) yield(ag *Agent, r resource.Resources) error {
	if len(st.Proposed) == 0 || ag.Available().Contains(r) {
		return nil
	}
	for _, id := range slices.Backward(st.proposalsOn(ag)) {
		p := st.Proposed[id]
		if err := st.free(ag, p.client, p.resources); err != nil {
			return fmt.Errorf("uncount allocation %d: %w", id, err)
		}
		st.drop(p.client)
		p.uncounted = true
		st.Proposed[id] = p
		if ag.Available().Contains(r) {
			return nil
		}
	}
	return nil
}

// answerUncounted handles the answer to an uncounted proposal. If the host accepted it, the resources are counted again.
func (st *State) answerUncounted(p proposal, answer allocator.Answer) error {
	agent := p.agent.ID
	if rest := slices.DeleteFunc(st.Orphans[agent], func(x uint64) bool { return x == answer.ID }); len(rest) > 0 {
		st.Orphans[agent] = rest
	} else {
		delete(st.Orphans, agent)
	}
	ag := st.Agents[agent]
	if !answer.Accepted() || ag == nil {
		return nil
	}
	if err := st.yield(ag, p.resources); err != nil {
		return err
	}
	return st.count(ag, answer.ID, p)
}
