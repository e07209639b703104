package core

import (
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// SetAgents replaces the list of agents.
func (c *Core) SetAgents(agents []*fleet.Agent) {
	first := !c.Fleet.Listed
	drain := c.Fleet.SetList(agents)
	c.Queue.FindOthers()
	c.volumes.WatchReleased(c.cache.Instances)
	for _, e := range c.cache.Find(func(e *cache.Entry) bool { return first && !e.Settled }) {
		c.settleOld(e)
	}
	c.cache.TouchAll(func(e *cache.Entry) bool {
		return drain || e.Stalled || e.Wanting() || e.Spec().Type == job.System || e.Spec().Rebalance
	})
}

// Retract notes that an inverse offer was rescinded.
func (c *Core) Retract(offer string) {
	c.Rollouts.RetractDrain(offer)
	c.Fleet.Retract(offer)
}

// Subscribed notes a new connection to the master.
func (c *Core) Subscribed(framework, region string) {
	c.Out.Change.Framework, c.Out.Revive = &framework, true
	c.Fleet.Connect(region)
	c.cache.TouchAll(func(*cache.Entry) bool { return true })
}

// Disconnected notes that the master is lost. Deployments don't miss their deadlines because of that.
func (c *Core) Disconnected() { c.Fleet.Connected = time.Time{} }

// WantedPools returns the pools that offers must describe, without the zero Pool.
func (c *Core) WantedPools() []fleet.Pool {
	var specs []*job.Spec
	for _, e := range c.cache.Jobs {
		if e.InReview || e.Wanting() {
			specs = append(specs, e.Spec())
		}
	}
	return fleet.OtherPools(specs)
}

// FollowAddresses gives instances the address that their agent has now. Call it after SetAgents.
func (c *Core) FollowAddresses() {
	for _, i := range c.cache.Instances {
		a := c.Fleet.Agents[i.Agent]
		if a == nil || a.Address == i.Address {
			continue
		}
		if a.Closed && a.Address == a.Host { // a new master knows only the names of the agents that haven't come back yet
			continue
		}
		c.cache.Edit(i)
		if i.IP == i.Address { // it's on the agent's network
			i.IP = a.Address
		}
		i.Address = a.Address
	}
}
