package cluster

import (
	"maps"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/quota"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/share"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Framework is a scheduler. If it hasn't subscribed, the allocator knows only which resources it uses.
type Framework struct {
	allocator.Framework      // without its constraints, which are stored in the clients
	Known               bool // the framework has subscribed
	Requested           bool // the framework has sent its requests, even if the list was empty
	Clients             []*Client
	byRole              map[string]*Client
	Effort              *Effort // shared with the other frameworks of the principal; nil if there is no limit
}

// Client is a framework in one of its roles. Offers go to clients.
type Client struct {
	Number       uint64 // unique
	Framework    *Framework
	Role         string
	Node         *share.Node[Client]
	uses         int // number of agents on which the client uses resources
	Subscribed   bool
	Suppressed   bool
	CountsRanges bool                  // checking the client's minimums may require counting ranges
	hasMinimum   bool                  // the framework has set its own minimum for the role
	minimum      []resource.Quantities // the minimum offer sizes, cached because every check of an agent needs them
	constraints  constraints
	Effort       int    // the cost of checking whether the client can be offered an agent
	Slot         int    // the client's bit in Agent.Passed, or 0 if it has none
	Generation   uint64 // filters of earlier generations are no longer in effect
	Visit        uint64 // the number of the last visit to an agent that considered the client

	Occupied    vector.Vector // what the client's tasks and executors occupy
	Launched    vector.Vector // the sum of all increases of Occupied
	BorrowVisit uint64        // like Visit, but for offers of resources that the client would borrow
	lastDecline activity
}

// Wants reports whether the client currently wants offers.
func (c *Client) Wants() bool {
	return c.Framework.Known && c.Subscribed && c.Framework.Active && !c.Suppressed
}

// takesPart reports whether the client should be included when the tree is sorted for offers.
func (c *Client) takesPart() bool {
	return c.Wants() && (c.Framework.Effort == nil || !c.Framework.Effort.throttled)
}

// Find returns the framework's client for a role, or nil.
func (f *Framework) Find(role string) *Client { return f.byRole[role] }

// Tenant is a principal combined with a top-level role. Back-offs apply per tenant, so that a new request, framework or subrole can't
// evade them. The principal alone isn't enough, because it may schedule for several teams, and it's empty without authentication.
type Tenant struct{ principal, role string }

// Tenant returns the tenant that the client belongs to.
func (c *Client) Tenant() Tenant {
	top, _, _ := strings.Cut(c.Role, "/")
	return Tenant{c.Framework.Principal, top}
}

// findQuotas sets the Quota of a client's node and of each node above it.
func (c *Client) findQuotas(q *quota.Set) {
	role, self := c.Role, c.Node.Parent
	for n := self.Parent; n.Parent != nil; n = n.Parent {
		n.Quota = q.Of(role)
		role, _ = resource.ParentRole(role)
	}
	c.Node.Quota, self.Quota = self.Parent.Quota, self.Parent.Quota
}

func (st *State) framework(id string) *Framework {
	f := st.Frameworks[id]
	if f == nil {
		f = &Framework{Framework: allocator.Framework{ID: id}, byRole: map[string]*Client{}}
		st.Frameworks[id] = f
	}
	return f
}

// Client returns a framework's client for a role, and creates the client if there is none.
func (st *State) Client(id, role string) *Client {
	f := st.framework(id)
	if c := f.Find(role); c != nil {
		return c
	}
	st.numbers++
	c := &Client{Number: st.numbers, Framework: f, Role: role}
	c.Node = st.Tree.Add(role, id, c)
	c.findQuotas(st.Quotas)
	f.Clients, f.byRole[role] = append(f.Clients, c), c
	return c
}

// drop removes a client that uses nothing and isn't subscribed. If that leaves its framework unused, drop removes the framework too.
func (st *State) drop(c *Client) {
	f := c.Framework
	if c.uses > 0 || c.Subscribed {
		return
	}
	i := slices.Index(f.Clients, c)
	if i < 0 {
		return
	}
	c.Node.Activate(false)
	st.Tree.Remove(c.Role, c.Node)
	f.Clients = slices.Delete(f.Clients, i, i+1)
	delete(f.byRole, c.Role)
	c.Node = nil // free the node, because filters and proposals may refer to a dropped client for a long time, and no limit covers its memory
	if vector.IsSparse(len(f.Clients), cap(f.Clients)) {
		f.Clients, f.byRole = append([]*Client(nil), f.Clients...), maps.Collect(maps.All(f.byRole))
	}
	st.forgetIfUnused(f)
}

func (st *State) forgetIfUnused(f *Framework) {
	if !f.Known && len(f.Clients) == 0 && st.Frameworks[f.ID] == f {
		delete(st.Frameworks, f.ID)
		st.leaveEffort(f)
	}
}

// SetFramework replaces a framework's description, and runs the callback for each role that the framework has left. If
// the change may allow more offers to the framework, it marks all agents for the next cycle.
func (st *State) SetFramework(in allocator.Framework, unsubscribed func(*Client)) {
	f := st.framework(in.ID)
	if !st.FilterGPU {
		in.Capabilities.GPUResources = true // without GPU filtering, any framework can be offered agents that have GPUs
	}
	changed := !f.Known || !sameRequirements(&f.Framework, &in)
	f.Framework, f.Known = in, true
	f.Constraints = nil
	st.joinEffort(f, in.Principal)
	// Use sets instead of searching the lists, because frameworks can have many roles and change often.
	roles, suppressed := SetOf(in.Roles), SetOf(in.Suppressed)
	st.unsubscribe(f, roles, unsubscribed)
	for _, role := range in.Roles {
		c := st.Client(in.ID, role)
		if c.Suppressed && !suppressed[role] {
			c.Generation++
		}
		c.Subscribed, c.Suppressed, c.Effort = true, suppressed[role], effortOf(in.MinAllocatable[role])
		c.lastDecline.known = c.lastDecline.known && in.Active
		c.minimum, c.hasMinimum = in.MinAllocatable[role]
		c.CountsRanges = countsRanges(c.minimum)
		delete(st.DiskOnly, c)
		if slices.ContainsFunc(c.minimum, isOnlyDisk) {
			st.DiskOnly[c] = true
		}
		changed = c.constrain(in.Constraints[role]) || changed
	}
	if st.settle(f) || changed {
		st.MarkAll()
	}
}

// unsubscribe ends the subscriptions of a framework's clients and removes their filters. Roles in the given set stay subscribed.
func (st *State) unsubscribe(f *Framework, except map[string]bool, unsubscribed func(*Client)) {
	var left []*Client
	for _, c := range f.Clients {
		if c.Subscribed && !except[c.Role] {
			// Free the constraints and minimums. Running tasks can keep an unsubscribed client alive, and no limit covers its memory.
			c.Subscribed, c.constraints, c.minimum = false, constraints{}, nil
			delete(st.DiskOnly, c)
			delete(st.constrained, c)
			unsubscribed(c)
			c.Generation++
			left = append(left, c)
		}
	}
	st.Slots.release(st.AgentList, left)
}

// SetOf returns the names as a set.
func SetOf(names []string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return set
}

// sameRequirements reports whether two frameworks have the same capabilities and the same minimum offer sizes.
func sameRequirements(a, b *allocator.Framework) bool {
	return a.Capabilities == b.Capabilities &&
		maps.EqualFunc(a.MinAllocatable, b.MinAllocatable, sameMinimum)
}

func isOnlyDisk(set resource.Quantities) bool { return set.Len() == 1 && set.Get("disk") > 0 }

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

// settle activates or deactivates each of the framework's clients in the tree, and removes those that are no longer
// needed. It reports whether any client has started to want offers.
func (st *State) settle(f *Framework) bool {
	more := false
	for _, c := range slices.Clone(f.Clients) {
		more = more || (c.Wants() && !c.Node.Active)
		c.Node.Activate(c.takesPart())
		st.drop(c)
	}
	return more
}

// RemoveFramework unsubscribes a framework's clients, and runs the callback for each one. The framework's tasks count until they end.
func (st *State) RemoveFramework(id string, unsubscribed func(*Client)) {
	f := st.Frameworks[id]
	if f == nil {
		return
	}
	f.Framework, f.Known = allocator.Framework{ID: id, Principal: f.Principal}, false // keep Principal: tasks' ports still count against it
	st.unsubscribe(f, nil, unsubscribed)
	st.settle(f)
	st.forgetIfUnused(f)
}

// Revive removes the filters and the suppression of a framework's roles.
func (st *State) Revive(u allocator.Revived) {
	f := st.Frameworks[u.Framework]
	if f == nil || !f.Known {
		return
	}
	roles := SetOf(u.Roles)
	for _, c := range f.Clients {
		if c.Subscribed && (len(u.Roles) == 0 || roles[c.Role]) {
			c.Suppressed = false
			c.Generation++
		}
	}
	f.Suppressed = slices.DeleteFunc(slices.Clone(f.Suppressed), func(role string) bool {
		c := f.Find(role)
		return c == nil || !c.Suppressed
	})
	st.settle(f)
	st.MarkAll()
}
