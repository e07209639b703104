package offer

import (
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/quota"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// result is what a client can be offered on an agent, or why it can't be offered anything.
type result struct {
	Resources resource.Resources   // without allocation role; empty if nothing can be offered
	Reason    allocator.ReasonCode // why nothing can be offered
	Until     time.Time            // when the reason goes away by itself; zero if it doesn't
	capped    bool                 // a quota has reduced the resources
	reused    bool                 // the quota reduction came from the Reduction cache
	spared    bool                 // spare ports were left out
	// readRanges is set if the ranges of the resources were counted or compared.
	readRanges bool
}

func refuse(reason allocator.ReasonCode) result { return result{Reason: reason} }

// Reduction caches how much of an agent's free resources a quota allows. All clients under that quota get the same
// result until the next offer is made.
type Reduction struct {
	quota  *quota.Role
	rest   resource.Resources
	reason allocator.ReasonCode // empty if nothing was reduced
}

// Fit determines what the client can be offered on the agent now. Pass a separate Reduction cache for each agent.
func (o *Offerer) Fit(now time.Time, c *cluster.Client, ag *cluster.Agent, last *Reduction) result {
	if reason := allocator.AgentObstacle(&c.Framework.Framework, c.Role, &ag.Agent); reason != "" {
		return refuse(reason)
	}
	switch satisfied, known := o.cluster.Satisfies(now, c, ag); {
	case !known:
		o.cluster.Mark(ag) // try again in the next cycle
		return refuse(allocator.ReasonShare)
	case !satisfied:
		return refuse(allocator.ReasonConstraint)
	}
	free := ag.Available()
	if free.IsEmpty() {
		return refuse(allocator.ReasonNothingFree)
	}
	forRole := free.AllocatableTo(c.Role)
	if forRole.IsEmpty() {
		return refuse(allocator.ReasonReserved)
	}
	usable := c.Framework.Capabilities.Usable(forRole)
	if usable.IsEmpty() {
		return refuse(allocator.ReasonCapability)
	}
	if usable.Len() < free.Len() {
		last = &Reduction{} // don't share the cache, because other clients may be able to use more
	}
	reused := last.reason != "" && last.quota == c.Node.Quota
	if !reused {
		rest, reason, err := o.cluster.Quotas.Reduce(o.cluster.Names, c.Node.Quota, usable, false)
		if err != nil {
			// This can't happen, because a subset of valid resources is also valid.
			return refuse(allocator.ReasonNothingFree)
		}
		*last = Reduction{c.Node.Quota, rest, reason}
	}
	cut, reason := last.rest, last.reason
	if cut.IsEmpty() && o.cluster.DiskOnly[c] { // offer only disk, so that a team at its limit can still pre-pull an image
		disk := usable.Filter(func(x resource.Resource) bool { return x.Name == "disk" })
		cut, _, _ = o.cluster.Quotas.Reduce(o.cluster.Names, c.Node.Quota, disk, false) // can't fail; see above
	}
	v := result{Resources: cut, capped: reason != "", reused: reused, readRanges: c.CountsRanges}
	if !cluster.Enough(o.cluster.Minimum(c), cut) || cut.IsEmpty() {
		v.Resources, v.Reason = resource.Resources{}, allocator.ReasonTooSmall
		switch {
		case v.capped:
			v.Reason = reason
		case forRole.Len() < free.Len() && cluster.Enough(o.cluster.Minimum(c), free):
			v.Reason = allocator.ReasonReserved // other roles' reservations leave too little for an offer, for example only ports
		}
		return v
	}
	return o.finish(now, c, ag, v)
}

// finish applies the client's filters to a result, takes out the spare ports, and adds shared volumes.
func (o *Offerer) finish(now time.Time, c *cluster.Client, ag *cluster.Agent, v result) result {
	offer, spare := withShared(c, ag, v.Resources), ag.CountSparePorts(c, v.Resources, v.capped)
	compared := offer
	if v.spared = spare > 0; v.spared {
		compared = cluster.ForFilters(now, offer, spare)
	}
	if until, filtered := ag.Filtered(now, c, compared); filtered {
		v.Resources, v.Reason, v.Until, v.readRanges = resource.Resources{}, allocator.ReasonFiltered, until, true
		return v
	}
	if v.Resources = offer; v.spared {
		v.Resources = cluster.WithoutSparePorts(now, offer, spare)
		if rest := v.Resources.NonShared(); rest.IsEmpty() || !cluster.Enough(o.cluster.Minimum(c), rest) {
			v.Resources, v.Reason = resource.Resources{}, allocator.ReasonTooSmall
		}
	}
	return v
}

// withShared adds the agent's shared volumes that the client can use, even if they're in use. Shared volumes are only
// offered along with other resources, because they'd otherwise be offered over and over.
func withShared(c *cluster.Client, ag *cluster.Agent, r resource.Resources) resource.Resources {
	if !c.Framework.Capabilities.SharedResources {
		return r
	}
	shared := c.Framework.Capabilities.Usable(ag.Total.Shared().AllocatableTo(c.Role))
	if shared.IsEmpty() {
		return r
	}
	all, err := r.Add(shared)
	if err != nil {
		return r // the sum overflows, so leave the volumes out
	}
	return all
}

// extraEffort returns the cost of computing v, beyond the base cost of asking a client. A tenant can split an agent's ports into many
// ranges, which are costly to read. To keep that from using up other principals' effort budgets, extraEffort charges for ranges only
// if computing v had to read them.
func (v *result) extraEffort(c *cluster.Client, ag *cluster.Agent) (work int) {
	if v.capped && !v.reused {
		work = cluster.CutEffort
	}
	if v.spared && v.Resources.IsEmpty() { // count the work of removing spare ports only if no offer is made; an offer costs far more
		work += cluster.CutEffort * (1 + ag.AvailableBytes()/cluster.FitBytes)
	}
	if v.readRanges {
		work += c.Effort * (ag.AvailableBytes() / cluster.FitBytes)
	}
	if shared := v.Resources.Shared().Len(); shared > 0 {
		for n := c.Node; n.Parent != nil; n = n.Parent {
			work += shared * cluster.SharedEffort
		}
	}
	return work
}
