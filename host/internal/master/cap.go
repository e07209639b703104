package master

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Quotas can't limit ports, and they don't apply to single agents. So one tiny task could take all ports of an agent, and keep other
// tenants from using the rest of it. Config.MaxAgentShare caps what a principal can hold of such a resource.

const (
	// leastPorts is how many ports a principal can always have. Some agents offer only a few.
	leastPorts = 16
	// hoardingTimeout is how long an offer can keep a principal over a cap. Offers aren't cut down to the cap, because only the framework
	// knows which ports it needs.
	hoardingTimeout = 15 * time.Second
	// longRead is how many resources holdingOf may read before the step should end.
	longRead = 500
)

// shareCap is a principal's limit for one resource on each agent.
type shareCap struct {
	name string
	// fraction is how much a principal may take of the amount that other principals haven't taken.
	fraction float64
}

// capsOf returns the caps that have an effect, sorted by name.
func capsOf(percents map[string]int) (caps []shareCap) {
	for _, name := range slices.Sorted(maps.Keys(percents)) {
		if percents[name] < 100 {
			caps = append(caps, shareCap{name, float64(percents[name]) / 100})
		}
	}
	return caps
}

// amount returns how much r has of the resource, without what is reserved or revocable.
func (c shareCap) amount(r resource.Resources) (sum float64) {
	for x := range r.All() {
		if x.Name == c.name && len(x.Reservations) == 0 && !x.Revocable {
			sum += x.Quantity().Float()
		}
	}
	return sum
}

// holding is what a principal has of a resource on an agent.
type holding struct {
	// taken is used or reserved by the principal, offered is in its offers, and most is the cap.
	taken, offered, most float64
}

// holdingOf adds up what a principal has on an agent. That includes tasks from before a failover, and those of removed frameworks.
func (m *Master) holdingOf(principal string, a *Agent, c shareCap) (h holding) {
	for x := range a.Total.All() {
		if x.Name == c.name && len(x.Reservations) > 0 && x.Reservations[0].Type == resource.Dynamic && x.Reservations[0].Principal == principal {
			h.taken += x.Quantity().Float()
		}
	}
	unused, read := c.amount(a.Free), 0
	for i := range a.Uses {
		u := &a.Uses[i]
		used, offered := c.amount(u.Used), c.amount(u.Offered)
		unused, read = unused+offered, read+u.Used.Len()+u.Offered.Len()
		if u.principal == principal {
			h.taken, h.offered = h.taken+used, h.offered+offered
		}
	}
	if read > longRead {
		m.budget.End()
	}
	h.most = math.Ceil(c.fraction * (h.taken + unused))
	if c.name == "ports" {
		h.most = max(h.most, leastPorts)
	}
	return h
}

// checkCaps returns an error if the principal would get too much of an agent by taking all parts. If they're those of a launch, the cap
// rises to the share of the agent's cpus or mem that the part has. Other tasks don't raise it, because they could end first.
func (x *acceptance) checkCaps(launch bool, parts ...resource.Resources) error {
	if x.f.Principal == "" {
		return nil // without authentication, there are no other tenants
	}
	for _, c := range x.m.caps {
		more, share := 0.0, 1.0
		for _, r := range parts {
			if n := c.amount(r); n > 0 {
				more, share = more+n, min(share, x.agent.shareOf(r))
			}
		}
		if more == 0 {
			continue
		}
		total := x.agent.Total.Amount(c.name).Float()
		if c.amount(x.agent.Free)+c.amount(x.left)-more >= (1-c.fraction)*total { // the usual case: there's plenty left
			continue
		}
		h := x.m.holdingOf(x.f.Principal, x.agent, c)
		if launch {
			h.most = max(h.most, math.Floor(share*total))
		}
		if h.taken+more > h.most {
			return mesosErrorf("Principal '%s' may have %.10g of the '%s' on this agent, but it has %.10g and asks for %.10g more: "+
				"ask for less, or use other agents (an operator can raise max_agent_share)", x.f.Principal, h.most, c.name, h.taken, more)
		}
	}
	return nil
}

// shareOf returns the fraction of the agent's cpus or mem that r has, whichever is larger.
func (a *Agent) shareOf(r resource.Resources) (share float64) {
	for _, name := range [...]string{"cpus", "mem"} {
		if total := a.Total.NonRevocable().Amount(name); total > 0 {
			share = max(share, r.NonRevocable().Amount(name).Float()/total.Float())
		}
	}
	return share
}

// mayHoard reports whether an offer could ever put its principal over a cap.
func (m *Master) mayHoard(f *Framework, a *Agent, o *Offer) bool {
	return f.Principal != "" && slices.ContainsFunc(m.caps, func(c shareCap) bool { return c.amount(o.Resources) > 0 }) && a.shareOf(o.Resources) < 1
}

// hoards reports whether an offer keeps its principal over a cap while others could use the agent.
func (m *Master) hoards(o *Offer) bool {
	f, a := m.frameworks.get(o.Framework), m.agents.get(o.Agent)
	return f != nil && a != nil && slices.ContainsFunc(m.caps, func(c shareCap) bool {
		if c.amount(o.Resources) == 0 {
			return false
		}
		h := m.holdingOf(f.Principal, a, c)
		return h.taken+h.offered > h.most && a.hasBeside(o, "cpus") && a.hasBeside(o, "mem")
	})
}

// hasBeside reports whether any of a resource is left besides this offer and the running tasks. If the agent has been offered
// again since, the tasks of the offer's principal don't count. A tenant could start those just for the moment of this check.
func (a *Agent) hasBeside(o *Offer, name string) bool {
	left := a.Total.NonRevocable().Amount(name) - o.Resources.NonRevocable().Amount(name)
	for i := range a.Uses {
		if u := &a.Uses[i]; u.principal != o.principal || a.lastOffer == o.ID {
			left -= u.Used.NonRevocable().Amount(name)
		}
	}
	return left > 0
}
