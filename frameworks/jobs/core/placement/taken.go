package placement

import "github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"

// Taken returns the resources that the placement uses, by agent ID.
func (f Fit) Taken() map[string]fleet.Amounts {
	left, taken := f.Spare().byAgent, map[string]fleet.Amounts{}
	for _, before := range f.Sites {
		if after, used := left[before.Agent.ID]; used {
			taken[before.Agent.ID] = before.Room.Amounts.Minus(after)
		}
	}
	return taken
}
