package share

import (
	"math"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/quota"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Fair shares divide each resource among the roles by weighted max-min fairness, one level of the tree at a time. A
// role's fair share is at least its guarantee and at most its limit. What one role doesn't want goes to the others.

// entitlement holds a node's weight and bounds, which determine its part of the parent's fair share.
type entitlement[C any] struct {
	node        *Node[C]
	weight      float64
	least, most vector.Vector
	aside       vector.Vector // the guarantees of subroles that have no frameworks
	kids        []*entitlement[C]
}

// demandFunc adds a client's demand for resources to the given sum.
type demandFunc[C any] func(client *C, sum *vector.Vector)

// Divide computes the fair share of each role.
func (t *Tree[C]) Divide(quotas *quota.Set, addDemand demandFunc[C]) {
	own, aside := make(map[*Node[C]]*quota.Role), make(map[*Node[C]]vector.Vector)
	for path, q := range quotas.Roles {
		parent := t.Root
		if q.Parent != nil {
			parent = t.Roles[q.Parent.Path]
		}
		if n := t.Roles[path]; n != nil {
			own[n] = q
		} else if parent != nil {
			aside[parent] = aside[parent].Plus(q.Below.Plus(q.Guarantee.Beyond(q.Below)))
		}
	}
	t.Root.Fair = slices.Clone(t.Total)
	t.entitlementOf(t.Root, own, aside, addDemand).divide()
}

// entitlementOf computes the lower and upper bounds on the fair shares of a node and its descendants.
func (t *Tree[C]) entitlementOf(n *Node[C], own map[*Node[C]]*quota.Role,
	aside map[*Node[C]]vector.Vector, addDemand demandFunc[C]) *entitlement[C] {
	p := &entitlement[C]{node: n, weight: n.Weight, aside: aside[n], least: slices.Clone(aside[n]), most: slices.Clone(aside[n])}
	for _, kid := range n.Kids {
		if kid.Client != nil {
			addDemand(kid.Client, &p.most)
			continue
		}
		k := t.entitlementOf(kid, own, aside, addDemand)
		p.least.AddAll(k.least, 1)
		p.most.AddAll(k.most, 1)
		p.kids = append(p.kids, k)
	}
	t.discountPast(p.kids)
	p.most = p.most.AtMost(t.Total)
	if q := own[n]; q != nil {
		p.least.AddAll(q.Guarantee.Beyond(p.least), 1)
		for _, l := range q.Limits {
			p.most.Add(l.Name, min(l.Amount-p.most.Get(l.Name), 0))
		}
	}
	p.most.AddAll(p.least.Beyond(p.most), 1)
	return p
}

func (p *entitlement[C]) divide() {
	for _, k := range p.kids {
		k.node.Fair.Reset()
	}
	for name, amount := range p.node.Fair.Beyond(p.aside) {
		level := p.level(name, amount)
		for _, k := range p.kids {
			k.node.Fair.Add(name, k.at(name, level))
		}
	}
	for _, k := range p.kids {
		k.divide()
	}
}

// at returns how much of a resource the node gets. It multiplies the node's weight by the given level, and clamps the result.
func (p *entitlement[C]) at(name int, level float64) int64 {
	return max(p.least.Get(name), int64(math.Round(min(level*p.weight, float64(p.most.Get(name))))))
}

// level uses bisection to find how much of a resource each unit of weight can get, so that the children's shares total at most amount.
func (p *entitlement[C]) level(name int, amount int64) float64 {
	var low, high float64
	for _, k := range p.kids {
		high = max(high, float64(k.most.Get(name))/k.weight)
	}
	enough := func(level float64) bool {
		var sum int64
		for _, k := range p.kids {
			sum += k.at(name, level)
		}
		return sum <= amount
	}
	if enough(high) {
		return high
	}
	for range 48 {
		if middle := (low + high) / 2; enough(middle) {
			low = middle
		} else {
			high = middle
		}
	}
	return low
}

// pastUse is each role's average use, decayed with a half-life. It counts toward the role's share, just as current use does.
type pastUse struct {
	// byPath maps a role to its use including subroles, and ROLE/selfName to the use of the role's own frameworks.
	byPath map[string]vector.Vector
	At     time.Time
}

// SetPast replaces the past use of all roles. The map holds the average amounts by role and resource name.
func (t *Tree[C]) SetPast(now time.Time, names *vector.Names, byRole map[string]map[string]float64) {
	past := pastUse{byPath: map[string]vector.Vector{}, At: now}
	for role, amounts := range byRole {
		var average vector.Vector
		for name, amount := range amounts {
			average.Add(names.Of(name), int64(amount*1000)) // vectors have thousandths
		}
		for path, ok := role+"/"+selfName, true; ok; path, ok = resource.ParentRole(path) {
			sum := past.byPath[path]
			sum.AddAll(average, 1)
			past.byPath[path] = sum
		}
	}
	t.Past, t.Stale = past, true
	for path, n := range t.Roles {
		n.past = past.byPath[path]
		if self := n.Kids[selfName]; self != nil {
			self.past = past.byPath[path+"/"+selfName]
		}
	}
}

// restorePast gives a new node its past use, so that a role can't erase its history by leaving and coming back.
func (t *Tree[C]) restorePast(n *Node[C], role string) {
	if len(t.Past.byPath) == 0 {
		return
	}
	if n.name == selfName {
		role += "/" + selfName
	}
	n.past = t.Past.byPath[role]
	t.refresh(n)
}

// leastDiscount is the smallest factor that discountPast applies to a weight, so past use never takes away a role's whole fair share.
const leastDiscount = 1.0 / 64

// discountPast lowers the weights of sibling roles with high past use. Such a role already gets its offers later, but without this
// discount, it could avoid that penalty by sending requests. As in Slurm, the weight is multiplied by 2^(-use/w), where w is the
// role's fraction of the siblings' total weight. So if the role's past use equals w, its weight is halved.
func (t *Tree[C]) discountPast(siblings []*entitlement[C]) {
	sum := 0.0
	for _, p := range siblings {
		sum += p.weight
	}
	for _, p := range siblings {
		p.weight *= max(math.Exp2(-t.dominantWithPast(p.node, nil)*sum/p.weight), leastDiscount)
	}
}

// dominantWithPast returns the dominant share of a node's past use plus the given amounts.
func (t *Tree[C]) dominantWithPast(n *Node[C], more vector.Vector) (share float64) {
	for i, amount := range n.past {
		if total := t.Total.Get(i); total > 0 && !t.excluded[i] {
			share = max(share, float64(amount+more.Get(i))/float64(total))
		}
	}
	return share
}
