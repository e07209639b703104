package drf

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"sort"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// selfName is the name of the node that holds a role's own frameworks, next to the nodes of its subroles.
// No role can have such a component.
const selfName = "."

// tree keeps roles, and the frameworks in each role, in the order in which they get offers.
//
// The children of the root are the top-level roles. The children of a role are its subroles and the node
// selfName, whose children are the role's frameworks. What a framework uses counts towards every node above
// it.
type tree struct {
	root     *node
	roles    map[string]*node
	total    vector       // of the whole cluster
	excluded map[int]bool // names that don't count towards shares
	weights  map[string]float64
	stale    bool // all shares have to be recomputed, because the total or weights changed
	past     pastUse

	random                        *rand.Rand
	randomRoles, randomFrameworks bool // ignore their shares
}

// node is a role, the group of a role's own frameworks, or a framework in a role.
type node struct {
	name   string
	parent *node
	weight float64
	quota  *quota         // the nearest one that applies
	alloc  vector         // what's allocated here and below
	shared map[string]int // number of uses of each shared volume (see sharedUse.key), or nil
	peak   int            // the most entries that shared has had since it was made
	count  uint64         // number of allocations so far; breaks ties between equal shares
	share  float64
	past   vector  // average use, if that counts toward shares
	lot    float64 // replaces the share in a random order
	active bool    // whether it's in the parent's order

	// Only requests need these. They cover the node and those below it.
	occupied vector // alloc without offers
	kept     vector
	fair     vector // see fairshare.go

	kids   map[string]*node
	order  []*node // the active children, the smallest share first
	most   int     // number of kids since the map was made
	client *client // set for a framework in a role
}

func newTree(excluded map[int]bool) *tree {
	return &tree{
		root:     &node{kids: make(map[string]*node)},
		roles:    make(map[string]*node),
		excluded: excluded,
	}
}

// compareNodes orders siblings by share, then by number of allocations, then by name.
func compareNodes(a, b *node) int {
	switch {
	case a.share != b.share:
		return cmp.Compare(a.share, b.share)
	case a.count != b.count:
		return cmp.Compare(a.count, b.count)
	default:
		return strings.Compare(a.name, b.name)
	}
}

// role returns the node of a role. It creates the node and its ancestors if they're new.
func (t *tree) role(path string) *node {
	if n := t.roles[path]; n != nil {
		return n
	}
	parent, name := t.root, path
	if i := strings.LastIndexByte(path, '/'); i >= 0 {
		parent, name = t.role(path[:i]), path[i+1:]
	}
	n := &node{name: name, parent: parent, weight: t.weight(path), kids: make(map[string]*node)}
	parent.kids[name] = n
	t.roles[path] = n
	t.restorePast(n, path)
	return n
}

func (t *tree) weight(path string) float64 {
	if w, found := t.weights[path]; found {
		return w
	}
	return 1
}

// add creates the node of a framework in a role.
func (t *tree) add(path, framework string, c *client) *node {
	role := t.role(path)
	self := role.kids[selfName]
	if self == nil {
		self = &node{name: selfName, parent: role, weight: 1, kids: make(map[string]*node)}
		role.kids[selfName] = self
		t.restorePast(self, path)
	}
	n := &node{name: framework, parent: self, weight: 1, client: c}
	self.kids[framework] = n
	return n
}

// remove removes a framework from a role, along with any roles that are empty then. The framework must be
// inactive and use nothing.
func (t *tree) remove(path string, n *node) {
	for n.parent != nil && len(n.kids) == 0 {
		n.parent.disown(n)
		if t.roles[path] == n {
			delete(t.roles, path)
			path, _ = resource.ParentRole(path)
		}
		n = n.parent
	}
}

// disown removes a child that isn't active.
func (n *node) disown(kid *node) {
	n.most = max(n.most, len(n.kids))
	if delete(n.kids, kid.name); isSparse(len(n.kids), n.most) {
		n.kids, n.order, n.most = maps.Collect(maps.All(n.kids)), append([]*node(nil), n.order...), len(n.kids)
	}
}

// charge adds delta, or subtracts it if sign is -1, to the framework's node and all nodes above it, and
// restores their order. A shared volume counts as long as it's used at least once.
func (t *tree) charge(leaf *node, delta vector, shared []sharedUse, sign int64) {
	for n := leaf; n.parent != nil; n = n.parent {
		at := n.position()
		n.alloc.addAll(delta, sign)
		for _, s := range shared {
			n.use(s, sign)
		}
		// A map never shrinks, and an offer with hundreds of volumes can go around thousands of roles.
		if n.peak = max(n.peak, len(n.shared)); isSparse(len(n.shared), n.peak) {
			n.shared, n.peak = maps.Collect(maps.All(n.shared)), len(n.shared)
		}
		if sign > 0 {
			n.count++
		}
		t.refresh(n)
		n.settle(at)
	}
}

// sharedUse is a use of a shared volume on an agent. The key identifies both.
type sharedUse struct {
	key    string
	name   int
	amount int64
}

// use adds or removes one use of a shared volume. The volume is allocated while there is at least one.
func (n *node) use(s sharedUse, sign int64) {
	if n.shared == nil {
		n.shared = make(map[string]int)
	}
	before := n.shared[s.key]
	after := before + int(sign)
	n.shared[s.key] = after
	switch {
	case before == 0:
		n.alloc.add(s.name, s.amount)
	case after == 0:
		delete(n.shared, s.key)
		n.alloc.add(s.name, -s.amount)
	}
}

// refresh recomputes the node's share.
func (t *tree) refresh(n *node) {
	share := 0.0
	for i, amount := range n.alloc {
		total := t.total.get(i)
		if amount <= 0 || total <= 0 || t.excluded[i] {
			continue
		}
		share = max(share, float64(amount)/float64(total))
	}
	if n.past != nil {
		share = max(share, t.dominantWithPast(n, n.alloc))
	}
	n.share = share / n.weight
}

// position returns the node's index in its parent's order, or -1 if it isn't active.
func (n *node) position() int {
	if !n.active {
		return -1
	}
	order := n.parent.order
	return sort.Search(len(order), func(i int) bool { return compareNodes(order[i], n) >= 0 })
}

// settle moves the node to its new position in the parent's order after its share has changed. at is its
// old position.
func (n *node) settle(at int) {
	if at >= 0 {
		n.parent.order = slices.Delete(n.parent.order, at, at+1)
		n.parent.order = slices.Insert(n.parent.order, n.position(), n)
	}
}

// activate adds the node to its parent's order or removes it. The parent is active while any child is.
func (n *node) activate(active bool) {
	if n.active == active || n.parent == nil {
		return
	}
	parent := n.parent
	if active {
		n.active = true
		parent.order = slices.Insert(parent.order, n.position(), n)
	} else {
		at := n.position()
		parent.order = slices.Delete(parent.order, at, at+1)
		n.active = false
	}
	parent.activate(len(parent.order) > 0)
}

// setWeights sets the weights of roles. Roles that aren't in the map have a weight of 1.
func (t *tree) setWeights(weights map[string]float64) {
	t.weights = weights
	for path, n := range t.roles {
		n.weight = t.weight(path)
	}
	t.stale = true
}

// freshen recomputes all shares and orders if the cluster's total or a weight has changed.
func (t *tree) freshen() {
	if !t.stale {
		return
	}
	t.stale = false
	t.recompute(t.root)
}

// recompute determines the shares and orders of the nodes below n, and which of them are active.
func (t *tree) recompute(n *node) {
	clear(n.order)
	n.order = n.order[:0]
	for _, kid := range n.kids {
		t.refresh(kid)
		t.recompute(kid)
		if kid.active = len(kid.order) > 0 || kid.client != nil && kid.client.takesPart(); kid.active {
			n.order = append(n.order, kid)
		}
	}
	slices.SortFunc(n.order, compareNodes)
}

// each calls yield for the active clients, in the order of their shares, until it returns false.
// yield must not change the tree.
func (n *node) each(yield func(*client) bool) bool {
	if n.client != nil {
		return yield(n.client)
	}
	for _, kid := range n.order {
		if !kid.each(yield) {
			return false
		}
	}
	return true
}

// walk is like each, but leaves out the nodes that enter refuses, and uses the configured sorters.
func (t *tree) walk(n *node, enter func(*node) bool, yield func(*client) bool) bool {
	if n.client != nil {
		return yield(n.client)
	}
	order := n.order
	if t.randomFrameworks && n.name == selfName || t.randomRoles && n.name != selfName {
		order = t.shuffled(order)
	}
	for _, kid := range order {
		if enter(kid) && !t.walk(kid, enter, yield) {
			return false
		}
	}
	return true
}

// shuffled returns the nodes in a random order. The chance to come first is proportional to the weight.
func (t *tree) shuffled(nodes []*node) []*node {
	for _, n := range nodes {
		n.lot = t.random.ExpFloat64() / n.weight
	}
	return slices.SortedFunc(slices.Values(nodes), func(a, b *node) int { return cmp.Compare(a.lot, b.lot) })
}

// findQuotas gives a client's node, and the nodes above it, the quotas that apply to them.
func (c *client) findQuotas(q *quotas) {
	role, self := c.role, c.node.parent
	for n := self.parent; n.parent != nil; n = n.parent {
		n.quota = q.of(role)
		role, _ = resource.ParentRole(role)
	}
	c.node.quota, self.quota = self.parent.quota, self.parent.quota
}
