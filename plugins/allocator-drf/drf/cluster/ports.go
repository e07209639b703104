package cluster

import (
	mathbits "math/bits"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Quotas don't cover ports. If a tenant with a tiny quota were offered all of them, it could keep others from using the cpus and mem that its
// quota leaves to them. So its offers lack a few spare ports.

const (
	MaxSparePorts = 32
	// leastPorts is how many ports a principal can be offered in any case. Some agents have only a few.
	leastPorts = 16
	// sparePeriod is how many seconds the same ports are the spare ones.
	sparePeriod = 10
)

// Limited reports whether the client belongs to a tenant whose role has a limit.
func (c *Client) Limited() bool { return c.Framework.Principal != "" && c.Node.Quota.Limited() }

// CountSparePorts returns how many ports the client must leave of an offer. capped says whether a quota has reduced the offer.
//
// The spare ports are for principals that have few: up to a quarter of the agent's, or up to the offer's share of its cpus or mem. Their other
// tasks and offers don't raise that share, because those could end first.
func (a *Agent) CountSparePorts(c *Client, offer resource.Resources, capped bool) uint64 {
	if c.Framework.Principal == "" || !capped && !c.Limited() {
		return 0
	}
	total, free := CountPorts(a.Total), CountPorts(offer)
	few := max(leastPorts, total/4, uint64(a.shareOf(offer)*float64(total)))
	return min(MaxSparePorts, total/4, free, max(a.portsOf(c.Framework.Principal)+free, few)-few)
}

// WithoutSparePorts removes n ports from an offer: either the highest ones or those just below them, because a framework may need a certain
// port. The choice follows no cycle, so a framework that declines at regular intervals sees both.
func WithoutSparePorts(now time.Time, offer resource.Resources, n uint64) resource.Resources {
	ports := PortsIn(offer)
	if mathbits.OnesCount64(uint64(now.Unix()/sparePeriod))%2 == 1 { //nolint:gosec // any bits will do
		return offer.Minus(HighestPorts(ports, n))
	}
	top := HighestPorts(ports, 2*n)
	return offer.Minus(top.Minus(HighestPorts(ports, CountPorts(top)-n)))
}

// certainPart returns the part of an offer that stays, whichever ports WithoutSparePorts removes.
func certainPart(offer resource.Resources, n uint64) resource.Resources {
	return offer.Minus(HighestPorts(PortsIn(offer), 2*n))
}

// ForFilters returns what to compare filters with, so that they hold when the spare ports change. If the certain part has no ports, that's
// the offer itself: a framework may have declined the last one for lack of ports.
func ForFilters(now time.Time, offer resource.Resources, n uint64) resource.Resources {
	if CountPorts(offer) <= 2*n {
		return WithoutSparePorts(now, offer, n)
	}
	return certainPart(offer, n)
}

// FreeForLimited returns what a limited client must have declined to be skipped. If few ports are free, each of them matters.
func (a *Agent) FreeForLimited() resource.Resources {
	free := a.Available()
	if CountPorts(free) < 4*MaxSparePorts {
		return free
	}
	return certainPart(free, MaxSparePorts)
}

// OnlySparePortsFree reports whether nothing is free but a few ports.
func (a *Agent) OnlySparePortsFree() bool {
	free := a.Available()
	n := CountPorts(free)
	return free.Len() == 1 && n > 0 && n <= MaxSparePorts
}

// shareOf returns the fraction of the agent's cpus or mem that an offer has, whichever is larger.
func (a *Agent) shareOf(offer resource.Resources) (share float64) {
	for _, name := range [...]string{"cpus", "mem"} {
		if total := a.Total.Amount(name); total > 0 {
			share = max(share, offer.Amount(name).Float()/total.Float())
		}
	}
	return share
}

// portsOf returns how many unreserved ports a principal has in its tasks and offers.
func (a *Agent) portsOf(principal string) uint64 {
	if a.Available(); a.ports == nil {
		a.ports = map[string]uint64{}
		for _, u := range a.Uses {
			a.ports[u.Client.Framework.Principal] += CountPorts(u.Resources)
		}
	}
	return a.ports[principal]
}

// PortsIn returns the unreserved ports.
func PortsIn(r resource.Resources) resource.Ranges {
	for x := range r.All() {
		if x.Name == "ports" && len(x.Reservations) == 0 && !x.Revocable {
			return x.Ranges
		}
	}
	return nil
}

// CountPorts returns the number of unreserved ports.
func CountPorts(r resource.Resources) uint64 { return PortsIn(r).Cardinality() }

// HighestPorts returns up to n of the ports.
func HighestPorts(ports resource.Ranges, n uint64) resource.Resources {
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
