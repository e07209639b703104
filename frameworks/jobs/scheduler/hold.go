package scheduler

import (
	"maps"
	"slices"
	"sync"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
)

// holdCache caches the port holds of all teams. It's safe for concurrent use.
type holdCache struct {
	mu       sync.Mutex
	all      []fleet.Hold
	byState  map[*job.State][]fleet.Hold
	outdated <-chan struct{}
}

// current returns the holds for the stored state. It recomputes them only for the teams that have changed.
func (c *holdCache) current(s *store.Store) []fleet.Hold {
	c.mu.Lock()
	defer c.mu.Unlock()
	select {
	case <-c.outdated:
	default:
		if c.byState != nil {
			return c.all
		}
	}
	_, c.outdated = s.State("") // get this channel before reading the states, so that no change is missed
	states, earlier := s.States(), c.byState
	c.all, c.byState = nil, make(map[*job.State][]fleet.Hold, len(states))
	for _, team := range slices.Sorted(maps.Keys(states)) {
		holds, known := earlier[states[team]]
		if !known {
			holds = fleet.HoldsOf(team, states[team])
		}
		c.all, c.byState[states[team]] = append(c.all, holds...), holds
	}
	return c.all
}

func (t *Team) portRights() fleet.PortRights {
	lowPorts := t.Settings().LowPorts
	r := fleet.PortRights{Team: t.Name, Unprivileged: lowPorts != nil && !*lowPorts}
	if t.Doors != nil {
		r.Holds = t.Doors.holds.current(t.Doors.Store)
	}
	return r
}
