package sim

import (
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/quota"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// quotaRoles are the roles that operators give quotas and weights, subroles first. No framework is in a/y.
var quotaRoles = []string{"a/x", "a/y", "a", "b", "*"}

// changeRoles lets an operator change a quota or a weight.
func (w *world) changeRoles() bool {
	l, role := w.leader, quotaRoles[w.rng.IntN(len(quotaRoles))]
	if l == nil {
		return false
	}
	ev, err := l.state.ChangeWeights(map[string]float64{role: float64(1+w.rng.IntN(6)) / 2})
	guarantee, limits := float64(w.rng.IntN(3)), map[string]float64{}
	if w.chance(0.6) {
		limits["cpus"] = guarantee + float64(w.rng.IntN(4))
	}
	if q, invalid := quota.New(map[string]float64{"cpus": guarantee}, limits); invalid == nil && w.chance(0.8) {
		ev, err = l.state.ChangeQuotas(quota.Set{role: q}, w.chance(0.5))
	}
	if err != nil {
		return false
	}
	w.order(func(reply master.ReplyID) master.Event {
		ev.Reply = reply
		return ev
	})
	return true
}

// checkRoles checks that the leader has the quotas and weights of the registry.
func (w *world) checkRoles() {
	r := w.leader.state.Roles()
	for _, role := range quotaRoles {
		q, stored := r.Quotas[role], w.registry.Quotas[role]
		if r.Weights[role] != w.registry.Weights[role] || !maps.Equal(quota.Numbers(q.Guarantees.All()), stored.Guarantees) ||
			!maps.Equal(quota.Numbers(q.Limits.All()), stored.Limits) {
			w.violate("%s has another quota or weight for role %s than the registry", w.leader.name, role)
		}
	}
}

// rescind passes on the allocator's requests to rescind offers.
func (c *channel) rescind() {
	if batch, _ := c.a.Rescind(background(), allocator.RescindRequest{Now: c.time(), Max: 1000}); len(batch) > 0 { // it can't fail
		c.w.cover.hit("outcome", "offers in the way of a quota")
		c.up.send(func() { c.l.post(master.Rescissions{Generation: c.generation, Batch: batch}) })
	}
}

// checkQuotas checks proposals against the master's books, if the allocator knew all of them: none may take a role over
// a limit, or take cpus that the guarantee of another role needs. Only borrowed offers may take what that role lends.
func (c *channel) checkQuotas(batch []allocator.Allocation) {
	s := c.l.state
	quotas := s.Roles().Quotas
	if len(quotas) == 0 || !c.informed() || c.l.m.Unfinished() {
		return
	}
	c.w.cover.hit("check", "quotas")
	var free, borrowed resource.Scalar
	u := quota.NewUsage(quotas, 0)
	for _, update := range s.AllocatorSnapshot().Updates {
		switch a := update.(type) {
		case allocator.Borrowed:
			borrowed += plainCPUs(a.Resources)
		case allocator.BorrowedOffer:
			borrowed += plainCPUs(a.Resources)
		case allocator.AgentAdded:
			u.AddAgent(a.Agent.Total, resource.Resources{})
			for _, use := range a.Uses {
				u.AddUse(use.Resources, resource.Resources{})
			}
			if a.Agent.Active {
				free += plainCPUs(s.Agent(a.Agent.ID).Free)
			}
		}
	}
	// Free cpus must cover what isn't lent, and free and borrowed ones together must cover the rest.
	lacking := func() [2]resource.Scalar {
		missing := missingCPUs(quotas, u)
		return [2]resource.Scalar{max(missing-c.lendableCPUs(quotas, u)-free, 0), max(missing-borrowed-free, 0)}
	}
	for _, p := range batch {
		before, lacked := maps.Clone(u.Roles), lacking()
		if p.Borrowed {
			borrowed += plainCPUs(p.Resources)
		}
		u.AddUse(p.Resources.Allocate(p.Role), resource.Resources{})
		free -= plainCPUs(p.Resources)
		if lacks := lacking(); lacks[0] > lacked[0] || lacks[1] > lacked[1] {
			c.w.violate("%s: %s for role %s leaves only %s cpus, but guarantees need %s", c.l.name, p.Resources, p.Role, free, missingCPUs(quotas, u))
		}
		if slices.ContainsFunc(quotaRoles, func(role string) bool {
			has := u.Roles[role].Consumed.Get("cpus")
			return has > before[role].Consumed.Get("cpus") && !quotas[role].Limits.Get("cpus").Covers(has)
		}) {
			c.w.violate("%s: %s for role %s exceeds a limit", c.l.name, p.Resources, p.Role)
		}
	}
}

// lendableCPUs returns how much of its unused guarantee the owner lends.
func (c *channel) lendableCPUs(quotas quota.Set, u *quota.Usage) resource.Scalar {
	lend, _ := resource.ParseScalar(c.terms.Roles[ownerRole].Lend["cpus"]) // it's valid
	return min(lend, max(quotas[ownerRole].Guarantees.Get("cpus")-u.Roles[ownerRole].Consumed.Get("cpus"), 0))
}

func plainCPUs(r resource.Resources) resource.Scalar {
	return r.Unreserved().NonRevocable().Amount("cpus")
}

// missingCPUs returns how many cpus it would take to meet all guarantees.
func missingCPUs(quotas quota.Set, u *quota.Usage) resource.Scalar {
	below := map[string]resource.Scalar{}
	for _, role := range quotaRoles {
		parent, _ := resource.ParentRole(role)
		below[parent] += max(below[role], quotas[role].Guarantees.Get("cpus")-u.Roles[role].Consumed.Get("cpus"))
	}
	return below[""]
}
