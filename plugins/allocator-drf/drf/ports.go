package drf

import (
	"maps"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// An offer has all free ports, even if a quota leaves most of the agent to others. So one tenant could get the ports again and again, while
// everybody else takes turns with the rest. Once a principal has been short of ports for longer than grace, a few are left out of the offers
// to those that have more.

const (
	// maxSparePorts is small, because a framework may need a certain port.
	maxSparePorts = 32
	// A shortage ends afterNoPorts after the latest offer without enough ports, or afterPorts after one with enough. It doesn't end at
	// once, because that offer may have lacked something else.
	afterNoPorts, afterPorts = 5 * time.Minute, time.Minute
)

// shortage is the time during which an agent's spare ports are kept for a principal.
type shortage struct{ from, until time.Time }

// portsIn returns the unreserved ports.
func portsIn(r resource.Resources) resource.Ranges {
	for x := range r.All() {
		if x.Name == "ports" && len(x.Reservations) == 0 && !x.Revocable {
			return x.Ranges
		}
	}
	return nil
}

func countPorts(r resource.Resources) uint64 { return portsIn(r).Cardinality() }

// sparePorts returns how many ports are kept during a shortage.
func (a *agent) sparePorts() uint64 { return min(maxSparePorts, countPorts(a.Total)/16) }

// notePorts starts, continues or ends a principal's shortage. Call it before the principal is granted an offer.
func (a *agent) notePorts(now time.Time, principal string) {
	if principal == "" {
		return
	}
	maps.DeleteFunc(a.shortages, func(_ string, s shortage) bool { return !now.Before(s.until) })
	free, spare := countPorts(a.available()), a.sparePorts()
	if free > spare {
		a.gotPorts = principal
	}
	s, known := a.shortages[principal]
	switch short := free < spare; {
	case short && known:
		a.shortages[principal] = shortage{s.from, now.Add(afterNoPorts)}
	case short:
		if a.shortages == nil {
			a.shortages = map[string]shortage{}
		}
		a.shortages[principal] = shortage{now.Add(grace), now.Add(afterNoPorts)}
	case now.Before(s.from):
		delete(a.shortages, principal)
	case s.until.After(now.Add(afterPorts)):
		a.shortages[principal] = shortage{s.from, now.Add(afterPorts)}
	}
}

// portsKeptFrom returns the free ports that a principal can't be offered, because another one needs them more.
func (a *agent) portsKeptFrom(now time.Time, principal string) resource.Resources {
	if len(a.shortages) == 0 {
		return resource.Resources{}
	}
	ports := portsIn(a.available())
	free, spare, own := ports.Cardinality(), a.sparePorts(), a.portsOf(principal)
	if free <= spare && principal != a.gotPorts && 2*own <= countPorts(a.Total) {
		return resource.Resources{} // otherwise, a principal that never uses ports would keep the spare ones from all who do
	}
	for other, s := range a.shortages {
		// The principal must have more even if the other one takes the spare ports.
		if other != principal && !now.Before(s.from) && now.Before(s.until) && own+free > a.portsOf(other)+2*spare {
			return highestPorts(ports, spare)
		}
	}
	return resource.Resources{}
}

// portsOf returns how many unreserved ports a principal has in its tasks and offers.
func (a *agent) portsOf(principal string) uint64 {
	if a.available(); a.ports == nil {
		a.ports = map[string]uint64{}
		for _, u := range a.uses {
			a.ports[u.client.framework.Principal] += countPorts(u.resources)
		}
	}
	return a.ports[principal]
}

// highestPorts returns up to n of the ports.
func highestPorts(ports resource.Ranges, n uint64) resource.Resources {
	var highest resource.Ranges
	for i := len(ports) - 1; i >= 0 && n > 0; i-- {
		r := ports[i]
		r.Begin = r.End - min(n-1, r.End-r.Begin)
		highest, n = append(highest, r), n-(r.End-r.Begin+1)
	}
	slices.Reverse(highest)
	out, _ := resource.New(resource.Resource{Name: "ports", Kind: resource.KindRanges, Ranges: highest}) // a part of valid ranges is valid
	return out
}
