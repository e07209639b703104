// Package share decides who gets the next offer, and what each role's fair share is. The share of a role or framework
// is the largest fraction that it holds of any resource, divided by its weight. The type parameter C is the caller's
// type for a framework in a role. The package may import quota and vector.
package share

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"sort"
	"strings"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/quota"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// selfName is the name of the node that holds a role's own frameworks. That node is a sibling of the subroles. The
// names can't collide, because "." isn't a valid component of a role's path.
const selfName = "."

// Tree keeps roles, and the frameworks in each role, in the order in which they get offers.
//
// The children of the root are the top-level roles. The children of a role are its subroles and the node
// selfName, whose children are the role's frameworks. What a framework uses counts towards every node above
// it.
type Tree[C any] struct {
	Root      *Node[C]
	Roles     map[string]*Node[C]
	Total     vector.Vector // the whole cluster's resources
	excluded  map[int]bool  // the resources that don't count toward shares, by their number in vector.Names
	weights   map[string]float64
	Stale     bool // true if all shares have to be recomputed, because the total or weights changed
	Past      pastUse
	takesPart func(*C) bool // whether a client belongs in the order

	Random                        *rand.Rand
	RandomRoles, RandomFrameworks bool // order roles or frameworks randomly instead of by share
}

// Node is a role, the group of a role's own frameworks, or a framework in a role.
type Node[C any] struct {
	// Walk reads these fields for every node on every agent, so they're kept together to share a cache line.
	Client *C          // set for a framework in a role
	order  []*Node[C]  // the active children, the smallest share first
	Quota  *quota.Role // the nearest quota that applies to the node

	name   string
	Parent *Node[C]
	Weight float64
	Alloc  vector.Vector  // what's allocated here and below
	shared map[string]int // number of uses of each shared volume (see SharedUse.Key), or nil
	peak   int            // the most entries that the shared map has had since it was created
	count  uint64         // number of allocations so far; breaks ties between equal shares
	Share  float64
	past   vector.Vector // average use, if that counts toward shares
	lot    float64       // the sort key that replaces Share when the order is random
	Active bool          // whether it's in the parent's order

	// These fields are only needed for requests. Each covers the node and its descendants.
	Occupied vector.Vector // Alloc minus the outstanding offers
	Kept     vector.Vector
	Fair     vector.Vector // the fair share; see fair.go

	Kids map[string]*Node[C]
	most int // the most entries that Kids has had since it was created
}

// NewTree returns a tree without roles.
func NewTree[C any](excluded map[int]bool, takesPart func(*C) bool) *Tree[C] {
	return &Tree[C]{
		Root:      &Node[C]{Kids: make(map[string]*Node[C])},
		Roles:     make(map[string]*Node[C]),
		excluded:  excluded,
		takesPart: takesPart,
	}
}

// compareNodes orders siblings by share, then by number of allocations, then by name.
func compareNodes[C any](a, b *Node[C]) int {
	switch {
	case a.Share != b.Share:
		return cmp.Compare(a.Share, b.Share)
	case a.count != b.count:
		return cmp.Compare(a.count, b.count)
	default:
		return strings.Compare(a.name, b.name)
	}
}

// role returns the node of a role. It creates the node and its ancestors if they're new.
func (t *Tree[C]) role(path string) *Node[C] {
	if n := t.Roles[path]; n != nil {
		return n
	}
	parent, name := t.Root, path
	if i := strings.LastIndexByte(path, '/'); i >= 0 {
		parent, name = t.role(path[:i]), path[i+1:]
	}
	n := &Node[C]{name: name, Parent: parent, Weight: t.weight(path), Kids: make(map[string]*Node[C])}
	parent.Kids[name] = n
	t.Roles[path] = n
	t.restorePast(n, path)
	return n
}

func (t *Tree[C]) weight(path string) float64 {
	if w, found := t.weights[path]; found {
		return w
	}
	return 1
}

// Add creates the node of a framework in a role.
func (t *Tree[C]) Add(path, framework string, c *C) *Node[C] {
	role := t.role(path)
	self := role.Kids[selfName]
	if self == nil {
		self = &Node[C]{name: selfName, Parent: role, Weight: 1, Kids: make(map[string]*Node[C])}
		role.Kids[selfName] = self
		t.restorePast(self, path)
	}
	n := &Node[C]{name: framework, Parent: self, Weight: 1, Client: c}
	self.Kids[framework] = n
	return n
}

// Remove removes a framework from a role, and then removes any roles that have become empty. The framework must be
// inactive and use nothing.
func (t *Tree[C]) Remove(path string, n *Node[C]) {
	for n.Parent != nil && len(n.Kids) == 0 {
		n.Parent.disown(n)
		if t.Roles[path] == n {
			delete(t.Roles, path)
			path, _ = resource.ParentRole(path)
		}
		n = n.Parent
	}
}

// disown removes a child that isn't active.
func (n *Node[C]) disown(kid *Node[C]) {
	n.most = max(n.most, len(n.Kids))
	if delete(n.Kids, kid.name); vector.IsSparse(len(n.Kids), n.most) {
		n.Kids, n.order, n.most = maps.Collect(maps.All(n.Kids)), append([]*Node[C](nil), n.order...), len(n.Kids)
	}
}

// Charge adds delta to the allocation of a framework's node and its ancestors, or subtracts delta if sign is -1. It
// keeps the nodes sorted. A shared volume counts only once, however many times it's used.
func (t *Tree[C]) Charge(leaf *Node[C], delta vector.Vector, shared []SharedUse, sign int64) {
	for n := leaf; n.Parent != nil; n = n.Parent {
		at := n.position()
		n.Alloc.AddAll(delta, sign)
		for _, s := range shared {
			n.use(s, sign)
		}
		// Maps never shrink, so copy a sparse one. An offer with hundreds of volumes could otherwise bloat thousands of roles' maps.
		if n.peak = max(n.peak, len(n.shared)); vector.IsSparse(len(n.shared), n.peak) {
			n.shared, n.peak = maps.Collect(maps.All(n.shared)), len(n.shared)
		}
		if sign > 0 {
			n.count++
		}
		t.refresh(n)
		n.settle(at)
	}
}

// SharedUse is one use of a shared volume on an agent. Key identifies both the volume and the agent.
type SharedUse struct {
	Key    string
	Name   int
	Amount int64
}

// use adds or removes one use of a shared volume. The volume counts as allocated while it has any uses.
func (n *Node[C]) use(s SharedUse, sign int64) {
	if n.shared == nil {
		n.shared = make(map[string]int)
	}
	before := n.shared[s.Key]
	after := before + int(sign)
	n.shared[s.Key] = after
	switch {
	case before == 0:
		n.Alloc.Add(s.Name, s.Amount)
	case after == 0:
		delete(n.shared, s.Key)
		n.Alloc.Add(s.Name, -s.Amount)
	}
}

func (t *Tree[C]) refresh(n *Node[C]) {
	share := 0.0
	for i, amount := range n.Alloc {
		total := t.Total.Get(i)
		if amount <= 0 || total <= 0 || t.excluded[i] {
			continue
		}
		share = max(share, float64(amount)/float64(total))
	}
	if n.past != nil {
		share = max(share, t.dominantWithPast(n, n.Alloc))
	}
	n.Share = share / n.Weight
}

// position returns the node's index in its parent's order, or -1 if it isn't active.
func (n *Node[C]) position() int {
	if !n.Active {
		return -1
	}
	order := n.Parent.order
	return sort.Search(len(order), func(i int) bool { return compareNodes(order[i], n) >= 0 })
}

// settle moves the node to its new position in the parent's order after its share has changed. The argument is its old index.
func (n *Node[C]) settle(at int) {
	if at >= 0 {
		n.Parent.order = slices.Delete(n.Parent.order, at, at+1)
		n.Parent.order = slices.Insert(n.Parent.order, n.position(), n)
	}
}

// Activate adds the node to its parent's order or removes it. The parent is active while any child is.
func (n *Node[C]) Activate(active bool) {
	if n.Active == active || n.Parent == nil {
		return
	}
	parent := n.Parent
	if active {
		n.Active = true
		parent.order = slices.Insert(parent.order, n.position(), n)
	} else {
		at := n.position()
		parent.order = slices.Delete(parent.order, at, at+1)
		n.Active = false
	}
	parent.Activate(len(parent.order) > 0)
}

// SetWeights sets the weights of roles. Roles that aren't in the map have a weight of 1.
func (t *Tree[C]) SetWeights(weights map[string]float64) {
	t.weights = weights
	for path, n := range t.Roles {
		n.Weight = t.weight(path)
	}
	t.Stale = true
}

// Freshen recomputes all shares and orders if the cluster's total or a weight has changed.
func (t *Tree[C]) Freshen() {
	if !t.Stale {
		return
	}
	t.Stale = false
	t.Recompute(t.Root)
}

// Recompute determines the shares and orders of the nodes below n, and which of them are active.
func (t *Tree[C]) Recompute(n *Node[C]) {
	clear(n.order)
	n.order = n.order[:0]
	for _, kid := range n.Kids {
		t.refresh(kid)
		t.Recompute(kid)
		if kid.Active = len(kid.order) > 0 || kid.Client != nil && t.takesPart(kid.Client); kid.Active {
			n.order = append(n.order, kid)
		}
	}
	slices.SortFunc(n.order, compareNodes)
}

// Each calls yield for each active client, in the order of their shares, until yield returns false. The callback must not change the tree.
func (n *Node[C]) Each(yield func(*C) bool) bool {
	if n.Client != nil {
		return yield(n.Client)
	}
	for _, kid := range n.order {
		if !kid.Each(yield) {
			return false
		}
	}
	return true
}

// Walk is like Each, but skips the nodes for which enter returns false, and uses random order where that's configured.
func (t *Tree[C]) Walk(n *Node[C], enter func(*Node[C]) bool, yield func(*C) bool) bool {
	if n.Client != nil {
		return yield(n.Client)
	}
	order := n.order
	if t.RandomFrameworks && n.name == selfName || t.RandomRoles && n.name != selfName {
		order = t.shuffled(order)
	}
	for _, kid := range order {
		if enter(kid) && !t.Walk(kid, enter, yield) {
			return false
		}
	}
	return true
}

// shuffled returns the nodes in a random order. The chance to come first is proportional to the weight.
func (t *Tree[C]) shuffled(nodes []*Node[C]) []*Node[C] {
	for _, n := range nodes {
		n.lot = t.Random.ExpFloat64() / n.Weight
	}
	return slices.SortedFunc(slices.Values(nodes), func(a, b *Node[C]) int { return cmp.Compare(a.lot, b.lot) })
}
