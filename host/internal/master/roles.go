package master

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/master/quota"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Roles has what operators have set for roles. It never changes.
type Roles struct {
	Quotas quota.Set
	// Weights has those that aren't 1.
	Weights map[string]float64

	configured map[string]float64 // weights for roles that have none in the registry
}

// Weight returns the weight of a role.
func (r *Roles) Weight(role string) float64 { return cmp.Or(r.Weights[role], 1) }

// recoverRoles reads the registry. It leaves out invalid entries, which only an edited backup can have.
func recoverRoles(reg *registry.State, configured map[string]float64) *Roles {
	r := &Roles{Quotas: quota.Set{}, Weights: withWeights(configured, reg.Weights), configured: configured}
	for role, stored := range reg.Quotas {
		if q, err := quota.New(stored.Guarantees, stored.Limits); err == nil {
			r.Quotas[role] = q
		}
	}
	return r
}

func withWeights(old, changes map[string]float64) map[string]float64 {
	all := map[string]float64{}
	maps.Copy(all, old)
	maps.Copy(all, changes)
	maps.DeleteFunc(all, func(_ string, w float64) bool { return w == 1 || quota.CheckWeight(w) != nil })
	return all
}

// Roles returns the quotas and weights.
func (s *State) Roles() *Roles { return s.roles }

// RoleUsage adds up what roles have. It visits all agents and frameworks.
func (s *State) RoleUsage() *quota.Usage {
	u := quota.NewUsage(s.roles.Quotas, s.expectedAgents)
	for a := range s.Agents() {
		var free resource.Resources
		if a.forAllocator(s.region).Active {
			free = a.Free
		}
		u.AddAgent(addOrKeep(a.Total, a.converting), free)
		for _, use := range a.Uses {
			u.AddUse(use.Used, use.Offered)
		}
	}
	for f := range s.Frameworks() {
		for _, role := range f.Roles {
			u.AddSubscription(role, f.Active && !f.IsSuppressed(role))
		}
	}
	return u
}

// ChangeRoles is an operator's request to change quotas or weights. Checking it takes too long for a step, so
// State.ChangeQuotas and State.ChangeWeights prepare it. The master refuses it if another one has come in between.
type ChangeRoles struct {
	// Principal is the operator.
	Principal string
	Reply     ReplyID

	from, to *Roles
	op       registry.PutRoles
	lowered  map[string][]string // by role, the resources whose limit has gone down
	reorder  map[string]bool     // the parents of roles that have frameworks and a new weight; "" for top-level roles
}

// ChangeQuotas prepares new quotas for some roles. Unless force is set, they must fit the cluster as it is.
func (s *State) ChangeQuotas(changes quota.Set, force bool) (ChangeRoles, error) {
	to := *s.roles
	ev := ChangeRoles{from: s.roles, to: &to, op: registry.PutRoles{Quotas: map[string]registry.Quota{}}, lowered: map[string][]string{}}
	for role, q := range changes {
		ev.op.Quotas[role] = registry.Quota{Guarantees: quota.Numbers(q.Guarantees.All()), Limits: quota.Numbers(q.Limits.All())}
		if names := changes.Lowered(s.roles.Quotas, role); len(names) > 0 {
			ev.lowered[role] = names
		}
	}
	var err error
	if to.Quotas, err = to.Quotas.With(changes); err == nil && !force {
		err = to.Quotas.Fits(s.roles.Quotas, s.RoleUsage())
	}
	return ev, err
}

// ChangeWeights prepares new weights for some roles. They must be valid.
func (s *State) ChangeWeights(changes map[string]float64) (ChangeRoles, error) {
	to := *s.roles
	if to.Weights = withWeights(to.Weights, changes); len(to.Weights) > quota.MaxRoles {
		return ChangeRoles{}, fmt.Errorf("%d roles would have a weight; the limit is %d", len(to.Weights), quota.MaxRoles)
	}
	ev := ChangeRoles{from: s.roles, to: &to, op: registry.PutRoles{Weights: maps.Clone(changes)}, reorder: map[string]bool{}}
	for role, weight := range changes {
		if weight == 1 && to.configured[role] == 0 {
			ev.op.Weights[role] = 0
		}
	}
	for f := range s.Frameworks() {
		for _, role := range f.Roles {
			for name := range quota.Lineage(role) {
				if to.Weight(name) != s.roles.Weight(name) {
					parent, _ := resource.ParentRole(name)
					ev.reorder[parent] = true
				}
			}
		}
	}
	return ev, nil
}

func (ChangeRoles) subject(*Master) subject { return subject{} }
func (ev ChangeRoles) handle(m *Master) {
	if ev.from != m.nextRoles {
		m.reply(ev.Reply, ReplyUnavailable, "Another change of quotas or weights is in progress; try again")
		return
	}
	m.nextRoles = ev.to
	// With the allocator as the subject, new offers wait until the old ones have been looked at.
	m.commit(subject{kind: subjectAllocator}, ev.op, func() {
		if m.roles = ev.to; ev.op.Quotas != nil {
			m.updateAllocator(allocator.QuotaChanged{Quotas: ev.to.Quotas})
		} else {
			m.updateAllocator(allocator.WeightsChanged{Weights: ev.to.Weights})
		}
		m.info("roles changed", slog.Int("quotas", len(ev.op.Quotas)), slog.Int("weights", len(ev.op.Weights)), slog.String("principal", ev.Principal))
		if len(ev.reorder) > 0 || len(ev.lowered) > 0 {
			m.offers.each("", func(o *Offer) {
				if !o.accepted && (ev.reorders(o) || ev.limits(o)) {
					m.returnOffer(o, true, nil)
				}
			})
		}
		m.replyWhenDone(ev.Reply)
	})
}

// reorders reports whether a new weight affects an offer. A role competes only with its siblings.
func (ev ChangeRoles) reorders(o *Offer) bool {
	for role := range quota.Lineage(o.Role) {
		if ev.reorder[role] {
			return true
		}
	}
	return ev.reorder[""]
}

// limits reports whether an offer has something whose limit has gone down.
func (ev ChangeRoles) limits(o *Offer) bool {
	for role := range quota.Lineage(o.Role) {
		if slices.ContainsFunc(ev.lowered[role], func(name string) bool { return o.Resources.Amount(name) > 0 }) {
			return true
		}
	}
	return false
}
