package cluster

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// occupant is what a client's tasks and executors occupy on an agent. Unlike a use, it has no offers.
type occupant struct {
	client  *Client
	amounts vector.Vector
}

// SetInUse replaces what a framework's tasks and executors occupy on an agent.
func (st *State) SetInUse(now time.Time, u allocator.InUse) {
	f, ag := st.Frameworks[u.Framework], st.Agents[u.Agent]
	if f == nil || ag == nil {
		return
	}
	for role, part := range u.Resources.ByAllocationRole {
		if c := f.Find(role); c != nil {
			st.Scratch.Reset()
			st.Scratch.Scalars(st.Names, part)
			ag.occupy(now, c, st.Scratch)
		}
	}
	for _, o := range slices.Backward(ag.occupants) {
		if o.client.Framework == f && u.Resources.AllocatedTo(o.client.Role).IsEmpty() {
			ag.occupy(now, o.client, nil)
		}
	}
}

// occupy replaces what a client occupies on the agent.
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

// vacate forgets what a client occupies on the agent, because it has no use there anymore. The host's InUse may come after the client is gone.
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

// AmountsFor returns how much of the resources can go to the client's pieces.
func (st *State) AmountsFor(c *Client, r resource.Resources) (amounts vector.Vector) {
	for x := range c.Framework.Capabilities.Usable(r.AllocatableTo(c.Role)).All() {
		if vector.Fungible(x) {
			amounts.Add(st.Names.Of(x.Name), int64(x.Scalar))
		}
	}
	return amounts
}
