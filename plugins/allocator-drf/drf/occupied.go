package drf

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// occupant is what a client's tasks and executors occupy on an agent. Unlike a use, it has no offers.
type occupant struct {
	client  *client
	amounts vector
}

// setInUse replaces what a framework's tasks and executors occupy on an agent.
func (a *Allocator) setInUse(now time.Time, u allocator.InUse) {
	f, ag := a.frameworks[u.Framework], a.agents[u.Agent]
	if f == nil || ag == nil {
		return
	}
	for role, part := range u.Resources.ByAllocationRole {
		if c := f.find(role); c != nil {
			a.scratch.reset()
			a.scratch.scalars(a.names, part)
			ag.occupy(now, c, a.scratch)
		}
	}
	for _, o := range slices.Backward(ag.occupants) {
		if o.client.framework == f && u.Resources.AllocatedTo(o.client.role).IsEmpty() {
			ag.occupy(now, o.client, nil)
		}
	}
}

// occupy replaces what a client occupies on the agent.
func (a *agent) occupy(now time.Time, c *client, amounts vector) {
	i := a.occupantOf(c)
	if i < 0 {
		if amounts.isZero() {
			return
		}
		i, a.occupants = len(a.occupants), append(a.occupants, occupant{client: c})
	}
	o := &a.occupants[i]
	for name := range max(len(amounts), len(o.amounts)) {
		change := amounts.get(name) - o.amounts.get(name)
		switch {
		case change == 0:
			continue
		case change > 0:
			c.launched.add(name, change)
		default:
			a.ended = now
		}
		o.amounts.add(name, change)
		c.occupied.add(name, change)
		for n := c.node; n != nil; n = n.parent {
			n.occupied.add(name, change)
		}
	}
	if amounts.isZero() {
		a.occupants = slices.Delete(a.occupants, i, i+1)
	}
}

// vacate forgets what a client occupies on the agent, because it has no use there anymore. The host's InUse may come after the client is gone.
func (a *agent) vacate(now time.Time, c *client) {
	if len(a.occupants) > 0 && a.useOf(c) < 0 {
		a.occupy(now, c, nil)
	}
}

func (a *agent) occupantOf(c *client) int {
	return slices.IndexFunc(a.occupants, func(o occupant) bool { return o.client == c })
}

// offeredTo returns how much of the agent is in the client's outstanding offers.
func (a *Allocator) offeredTo(c *client, ag *agent) (offered vector) {
	i := ag.useOf(c)
	if i < 0 {
		return nil
	}
	offered.scalars(a.names, ag.uses[i].resources.Filter(fungible))
	if i = ag.occupantOf(c); i >= 0 {
		return offered.beyond(ag.occupants[i].amounts)
	}
	return offered
}
