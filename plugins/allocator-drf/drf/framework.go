package drf

import (
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// framework returns a framework, which it creates if it's new.
func (a *Allocator) framework(id string) *framework {
	f := a.frameworks[id]
	if f == nil {
		f = &framework{Framework: allocator.Framework{ID: id}, byRole: map[string]*client{}}
		a.frameworks[id] = f
	}
	return f
}

// client returns a framework's client for a role, which it creates if it's new.
func (a *Allocator) client(id, role string) *client {
	f := a.framework(id)
	if c := f.find(role); c != nil {
		return c
	}
	a.numbers++
	c := &client{number: a.numbers, framework: f, role: role}
	c.node = a.tree.add(role, id, c)
	c.findQuotas(a.quotas)
	f.clients, f.byRole[role] = append(f.clients, c), c
	return c
}

// drop removes a client that uses nothing and isn't subscribed. It also removes its framework if nothing is
// left of it.
func (a *Allocator) drop(c *client) {
	f := c.framework
	if c.uses > 0 || c.subscribed {
		return
	}
	i := slices.Index(f.clients, c)
	if i < 0 {
		return
	}
	c.node.activate(false)
	a.tree.remove(c.role, c.node)
	f.clients = slices.Delete(f.clients, i, i+1)
	delete(f.byRole, c.role)
	c.node = nil // filters and proposals may point to the client for a long time, and nobody pays for its memory anymore
	if isSparse(len(f.clients), cap(f.clients)) {
		f.clients, f.byRole = append([]*client(nil), f.clients...), maps.Collect(maps.All(f.byRole))
	}
	a.forgetIfUnused(f)
}

// isSparse reports whether a slice or a map should be copied, because it has far fewer items than it once had. Neither ever
// shrinks by itself.
func isSparse(now, most int) bool { return most > 8 && now < most/4 }

// shrunk returns s, or a smaller copy if most of its capacity is unused.
func shrunk[T any](s []T) []T {
	if isSparse(len(s), cap(s)) {
		return append([]T(nil), s...)
	}
	return s
}

// forgetIfUnused removes a framework that has left and uses nothing.
func (a *Allocator) forgetIfUnused(f *framework) {
	if !f.known && len(f.clients) == 0 && a.frameworks[f.ID] == f {
		delete(a.frameworks, f.ID)
		a.unshare(f)
	}
}

// setFramework replaces the description of a framework. If the framework can now be offered more than
// before, it marks all agents.
func (a *Allocator) setFramework(in allocator.Framework) {
	f := a.framework(in.ID)
	if !a.settings.filterGPU {
		in.Capabilities.GPUResources = true // agents with GPUs are for every framework
	}
	changed := !f.known || !sameRequirements(&f.Framework, &in)
	f.Framework, f.known = in, true
	f.Constraints = nil
	a.share(f, in.Principal)
	// Frameworks can have many roles and change often, so don't search lists for each role.
	roles, suppressed := setOf(in.Roles), setOf(in.Suppressed)
	a.unsubscribe(f, roles)
	for _, role := range in.Roles {
		c := a.client(in.ID, role)
		if c.suppressed && !suppressed[role] {
			c.generation++
		}
		c.subscribed, c.suppressed, c.effort = true, suppressed[role], effortOf(in.MinAllocatable[role])
		c.content.known = c.content.known && in.Active
		c.countsRanges = countsRanges(in.MinAllocatable[role])
		changed = c.constrain(in.Constraints[role]) || changed
	}
	if a.settle(f) || changed {
		a.markAll()
	}
}

// unsubscribe ends the subscriptions of a framework's clients, except for the given roles, and removes their
// filters.
func (a *Allocator) unsubscribe(f *framework, except map[string]bool) {
	var left []*client
	for _, c := range f.clients {
		if c.subscribed && !except[c.role] {
			c.subscribed, c.constraints = false, constraints{} // tasks can keep the client, but don't pay for its constraints
			delete(a.constrained, c)
			a.withdraw(a.requests.updated, c)
			c.generation++
			left = append(left, c)
		}
	}
	a.slots.release(a.list, left)
}

func setOf(names []string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return set
}

// sameRequirements reports whether a and b can be offered the same resources, apart from their roles,
// constraints and suppression.
func sameRequirements(a, b *allocator.Framework) bool {
	return a.Capabilities == b.Capabilities &&
		maps.EqualFunc(a.MinAllocatable, b.MinAllocatable, sameMinimum)
}

func sameMinimum(a, b []resource.Quantities) bool {
	return slices.EqualFunc(a, b, resource.Quantities.Equal)
}

func sameConstraints(a, b allocator.RoleConstraints) bool {
	return slices.EqualFunc(a.Groups, b.Groups, func(x, y allocator.ConstraintGroup) bool {
		return slices.EqualFunc(x.Constraints, y.Constraints, func(c, d allocator.Constraint) bool {
			return c.Selector() == d.Selector() && c.Attribute() == d.Attribute() &&
				c.Predicate() == d.Predicate() && c.Text() == d.Text()
		})
	})
}

// settle updates which of the framework's clients take part in the order, and removes clients that are no
// longer needed. It reports whether a client wants offers that didn't want them before.
func (a *Allocator) settle(f *framework) bool {
	more := false
	for _, c := range slices.Clone(f.clients) {
		more = more || (c.wants() && !c.node.active)
		c.node.activate(c.takesPart())
		a.drop(c)
	}
	return more
}

func (a *Allocator) removeFramework(id string) {
	f := a.frameworks[id]
	if f == nil {
		return
	}
	f.Framework, f.known = allocator.Framework{ID: id, Principal: f.Principal}, false // its tasks keep their ports until they end
	a.unsubscribe(f, nil)
	a.settle(f)
	a.forgetIfUnused(f)
}

// revive removes the filters and the suppression of a framework's roles.
func (a *Allocator) revive(u allocator.Revived) {
	f := a.frameworks[u.Framework]
	if f == nil || !f.known {
		return
	}
	roles := setOf(u.Roles)
	for _, c := range f.clients {
		if c.subscribed && (len(u.Roles) == 0 || roles[c.role]) {
			c.suppressed = false
			c.generation++
		}
	}
	f.Suppressed = slices.DeleteFunc(slices.Clone(f.Suppressed), func(role string) bool {
		c := f.find(role)
		return c == nil || !c.suppressed
	})
	a.settle(f)
	a.markAll()
}
