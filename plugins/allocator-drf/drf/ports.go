package drf

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Quotas don't cover ports. If a tenant with a tiny quota were offered all of them, it could keep others from using the cpus and mem that its
// quota leaves to them. So its offers lack a few spare ports.

const (
	maxSparePorts = 32
	// leastPorts is how many ports a principal can be offered in any case. Some agents have only a few.
	leastPorts = 16
)

// withoutSparePorts returns two versions of an offer that lack different ports, because a framework may need a certain one. It returns false if
// the client can have the whole offer. capped says whether a quota has reduced it.
func (a *agent) withoutSparePorts(c *client, offer resource.Resources, capped bool) (versions [2]resource.Resources, ok bool) {
	principal := c.framework.Principal
	if principal == "" || !capped && !c.node.quota.limited() || a.filledBy(offer) {
		return versions, false
	}
	ports := portsIn(offer)
	free := ports.Cardinality()
	spare := min(free, sparePortsOf(free+a.portsOf(principal)))
	if spare == 0 {
		return versions, false
	}
	top := highestPorts(ports, min(free, 2*spare))
	first := highestPorts(portsIn(top), spare)
	second := top.Minus(highestPorts(portsIn(top), countPorts(top)-spare))
	return [2]resource.Resources{offer.Minus(first), offer.Minus(second)}, true
}

// sparePortsOf returns how many a principal must leave of the ports that others have left. It's at most a quarter, which the master
// wouldn't let it use anyway.
func sparePortsOf(ports uint64) uint64 {
	return min(maxSparePorts, (max(ports, leastPorts)-leastPorts)/4)
}

// filledBy reports whether an offer has all of the agent's cpus or mem. Nobody else could use spare ports then.
func (a *agent) filledBy(offer resource.Resources) bool {
	return offer.Amount("cpus") >= a.Total.Amount("cpus") || offer.Amount("mem") >= a.Total.Amount("mem")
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
