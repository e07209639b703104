package core

// FollowAddresses gives instances the address that their agent has now. Call it after SetAgents.
func (c *Core) FollowAddresses() {
	for _, i := range c.instances {
		a := c.agents[i.Agent]
		if a == nil || a.Address == i.Address {
			continue
		}
		if a.Closed && a.Address == a.Host { // a new master knows only the names of the agents that haven't come back yet
			continue
		}
		c.edit(i)
		if i.IP == i.Address { // it's on the agent's network
			i.IP = a.Address
		}
		i.Address = a.Address
	}
}
