package drf

import (
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// verdict is what a client can be offered on an agent, or why it can't be offered anything.
type verdict struct {
	resources resource.Resources   // without allocation role; empty if nothing can be offered
	reason    allocator.ReasonCode // why nothing can be offered
	until     time.Time            // when the reason goes away by itself; zero if it doesn't
	capped    bool                 // a quota has reduced the resources
	reused    bool                 // that was already worked out for another client
	spared    bool                 // spare ports were left out
	// readRanges is set if the ranges of the resources were counted or compared.
	readRanges bool
}

func refuse(reason allocator.ReasonCode) verdict { return verdict{reason: reason} }

// reduction is the part of an agent's free resources that a quota allows. It's the same for each client below that quota, until the next offer.
type reduction struct {
	quota  *quota
	rest   resource.Resources
	reason allocator.ReasonCode // empty if nothing was reduced
}

// fit determines what the client can be offered on the agent now. It reuses or replaces last, which must be about the same agent.
func (a *Allocator) fit(now time.Time, c *client, ag *agent, last *reduction) verdict {
	if reason := allocator.AgentObstacle(&c.framework.Framework, c.role, &ag.Agent); reason != "" {
		return refuse(reason)
	}
	switch satisfied, known := a.satisfies(now, c, ag); {
	case !known:
		a.mark(ag) // for the next cycle
		return refuse(allocator.ReasonShare)
	case !satisfied:
		return refuse(allocator.ReasonConstraint)
	}
	free := ag.available()
	if free.IsEmpty() {
		return refuse(allocator.ReasonNothingFree)
	}
	forRole := free.AllocatableTo(c.role)
	if forRole.IsEmpty() {
		return refuse(allocator.ReasonReserved)
	}
	usable := c.framework.Capabilities.Usable(forRole)
	if usable.IsEmpty() {
		return refuse(allocator.ReasonCapability)
	}
	if usable.Len() < free.Len() {
		last = &reduction{} // others may be able to use more
	}
	reused := last.reason != "" && last.quota == c.node.quota
	if !reused {
		rest, reason, err := a.quotas.fit(a.names, c.node.quota, usable)
		if err != nil {
			// Can't happen: a part of valid resources is valid.
			return refuse(allocator.ReasonNothingFree)
		}
		*last = reduction{c.node.quota, rest, reason}
	}
	cut, reason := last.rest, last.reason
	v := verdict{resources: cut, capped: reason != "", reused: reused, readRanges: c.countsRanges}
	if !enough(a.minimum(c), cut) || cut.IsEmpty() {
		v.resources, v.reason = resource.Resources{}, allocator.ReasonTooSmall
		switch {
		case v.capped:
			v.reason = reason
		case forRole.Len() < free.Len() && enough(a.minimum(c), free):
			v.reason = allocator.ReasonReserved // the rest, such as ports, isn't worth an offer alone
		}
		return v
	}
	return a.finish(now, c, ag, v)
}

// finish applies the client's filters to what fits, takes out the spare ports, and adds shared volumes.
func (a *Allocator) finish(now time.Time, c *client, ag *agent, v verdict) verdict {
	offer, spare := withShared(c, ag, v.resources), ag.countSparePorts(c, v.resources, v.capped)
	compared := offer
	if v.spared = spare > 0; v.spared {
		compared = forFilters(now, offer, spare)
	}
	if until, filtered := ag.filtered(now, c, compared); filtered {
		v.resources, v.reason, v.until, v.readRanges = resource.Resources{}, allocator.ReasonFiltered, until, true
		return v
	}
	if v.resources = offer; v.spared {
		v.resources = withoutSparePorts(now, offer, spare)
		if rest := v.resources.NonShared(); rest.IsEmpty() || !enough(a.minimum(c), rest) {
			v.resources, v.reason = resource.Resources{}, allocator.ReasonTooSmall
		}
	}
	return v
}

// withShared adds the agent's shared volumes that the client can use, even if they're in use. They are only
// offered along with other resources; otherwise they'd be offered over and over.
func withShared(c *client, ag *agent, r resource.Resources) resource.Resources {
	if !c.framework.Capabilities.SharedResources {
		return r
	}
	shared := c.framework.Capabilities.Usable(ag.Total.Shared().AllocatableTo(c.role))
	if shared.IsEmpty() {
		return r
	}
	all, err := r.Add(shared)
	if err != nil {
		return r // the sum overflows, so leave the volumes out
	}
	return all
}

// minimum returns sets of quantities. An offer to the client must reach at least one of them.
func (a *Allocator) minimum(c *client) []resource.Quantities {
	if own, found := c.framework.MinAllocatable[c.role]; found {
		return own
	}
	return a.settings.minAllocatable
}
