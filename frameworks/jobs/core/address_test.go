package core

import "testing"

func TestInstancesFollowTheirAgentsAddress(t *testing.T) {
	w := newWorld(t, "r0")
	agent := &w.machines[0]
	agent.Address = "10.0.0.1"
	w.web(1, "v1", "")
	w.pass(5)
	stored := func() []any {
		w.SetAgents(w.list())
		w.FollowAddresses()
		w.step()
		return []any{w.state.Instances("web")[0].Address, w.launches}
	}
	w.equal(stored(), "[10.0.0.1 1]")
	agent.Address, agent.Closed = agent.Host, true // after a failover, the new master knows only the agent's host name
	w.equal(stored(), "[10.0.0.1 1]")
	agent.Address, agent.Closed = "10.0.0.2", false
	w.equal(stored(), "[10.0.0.2 1]")
}
