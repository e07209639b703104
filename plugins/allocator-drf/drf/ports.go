package drf

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// An offer has all free ports, even if a quota leaves most of the agent to others. So a tenant with the lowest share could get the ports
// again and again, while everybody else takes turns with the rest. To prevent that, a principal whose offers have been short of ports for
// longer than grace is asked first when more become free.

// shortage records that a principal's latest offers of an agent had less than a quarter of its ports.
type shortage struct {
	principal       string
	framework, role string    // of the latest offer
	ports           uint64    // how many were free for that offer
	due             time.Time // from then on, it's asked first
}

// countPorts returns the number of unreserved ports.
func countPorts(r resource.Resources) (n uint64) {
	for x := range r.All() {
		if x.Name == "ports" && len(x.Reservations) == 0 {
			n += x.Ranges.Cardinality()
		}
	}
	return n
}

// notePorts starts, continues or ends the shortage of a client's principal. Call it before the client is granted an offer.
func (a *agent) notePorts(now time.Time, c *client) {
	principal, due := c.framework.Principal, now.Add(grace)
	if principal == "" {
		return
	}
	if i := slices.IndexFunc(a.shortages, func(s shortage) bool { return s.principal == principal }); i >= 0 {
		due = a.shortages[i].due
		a.shortages = slices.Delete(a.shortages, i, i+1)
	}
	if free := countPorts(a.available()); 4*free < countPorts(a.Total) {
		a.shortages = append(a.shortages, shortage{principal, c.framework.ID, c.role, free, due})
	}
}

// askShortOfPorts asks the clients whose shortage is due, if the free ports have more than doubled since their latest offer. It reports
// whether one gets an offer. Those that can't take one lose their place.
func (s *search) askShortOfPorts() bool {
	if len(s.agent.shortages) == 0 {
		return false
	}
	free := countPorts(s.agent.available())
	s.agent.shortages = slices.DeleteFunc(s.agent.shortages, func(short shortage) bool {
		if s.client != nil || s.now.Before(short.due) || free <= 2*short.ports {
			return false
		}
		if f := s.frameworks[short.framework]; f != nil {
			if c := f.find(short.role); c != nil && c.takesPart() && !s.isLast(c) {
				s.try(c)
			}
		}
		return s.client == nil
	})
	return s.client != nil
}
