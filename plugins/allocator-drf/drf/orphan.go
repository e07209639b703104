package drf

import (
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A proposal counts as allocated until it's answered. Updates that arrive in the meantime can make that
// impossible: the agent is removed, or the resources turn out to belong to somebody else. The proposal is then
// "uncounted". The host will probably refuse it, but it may also accept it: the agent can have come back, or
// the resources can be free again.

// proposalsOn returns the IDs of the counted proposals on an agent, the oldest first.
func (a *Allocator) proposalsOn(ag *agent) []uint64 {
	var ids []uint64
	for id, p := range a.proposed {
		if p.agent == ag && !p.uncounted {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// orphan uncounts the proposals on an agent that is being removed, after its uses have been freed. It
// remembers them in case the agent comes back before they're answered.
func (a *Allocator) orphan(ag *agent) {
	for _, id := range a.proposalsOn(ag) {
		p := a.proposed[id]
		p.uncounted = true
		a.proposed[id] = p
		a.orphans[ag.ID] = append(a.orphans[ag.ID], id)
	}
}

// adopt counts the proposals on an agent that has come back, if there is still room for them.
func (a *Allocator) adopt(ag *agent) error {
	ids := a.orphans[ag.ID]
	delete(a.orphans, ag.ID)
	for _, id := range ids {
		if p, open := a.proposed[id]; open && ag.available().Contains(p.resources) {
			if err := a.count(ag, id, p); err != nil {
				return err
			}
			p.agent, p.client, p.uncounted = ag, a.client(p.client.framework.ID, p.client.role), false
			a.proposed[id] = p
		}
	}
	return nil
}

// count counts a proposal that was uncounted.
func (a *Allocator) count(ag *agent, id uint64, p proposal) error {
	if err := a.grant(ag, a.client(p.client.framework.ID, p.client.role), p.resources); err != nil {
		return fmt.Errorf("count allocation %d on agent %s: %w", id, ag.ID, err)
	}
	return nil
}

// yield makes room for resources that the host says are in use, by uncounting proposals, the latest first.
func (a *Allocator) yield(ag *agent, r resource.Resources) error {
	if len(a.proposed) == 0 || ag.available().Contains(r) {
		return nil
	}
	for _, id := range slices.Backward(a.proposalsOn(ag)) {
		p := a.proposed[id]
		if err := a.free(ag, p.client, p.resources); err != nil {
			return fmt.Errorf("uncount allocation %d: %w", id, err)
		}
		a.drop(p.client)
		p.uncounted = true
		a.proposed[id] = p
		if ag.available().Contains(r) {
			return nil
		}
	}
	return nil
}

// answerUncounted handles the answer to an uncounted proposal. If the host accepted it, there is room for
// it on its agent.
func (a *Allocator) answerUncounted(p proposal, answer allocator.Answer) error {
	agent := p.agent.ID
	if rest := slices.DeleteFunc(a.orphans[agent], func(x uint64) bool { return x == answer.ID }); len(rest) > 0 {
		a.orphans[agent] = rest
	} else {
		delete(a.orphans, agent)
	}
	ag := a.agents[agent]
	if !answer.Accepted() || ag == nil {
		return nil
	}
	if err := a.yield(ag, p.resources); err != nil {
		return err
	}
	return a.count(ag, answer.ID, p)
}
