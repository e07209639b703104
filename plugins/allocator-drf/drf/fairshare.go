package drf

import (
	"math"
	"slices"
	"time"
)

// A role's fair share is its part of each resource under weighted max-min fairness, level by level of the tree. It's at least the
// role's guarantee and at most its limit, and what one role doesn't want goes to the others.

// portion is a node's part in the division of the cluster.
type portion struct {
	node        *node
	weight      float64
	least, most vector
	aside       vector // the guarantees of subroles that have no frameworks
	kids        []*portion
}

// divide computes the fair shares, unless they are from this interval.
func (a *Allocator) divide(now time.Time) {
	if now.Sub(a.requests.divided).Abs() < a.settings.interval {
		return
	}
	a.requests.divided = now
	own, aside := make(map[*node]*quota), make(map[*node]vector)
	for path, q := range a.quotas.roles {
		parent := a.tree.root
		if q.parent != nil {
			parent = a.tree.roles[q.parent.path]
		}
		if n := a.tree.roles[path]; n != nil {
			own[n] = q
		} else if parent != nil {
			aside[parent] = aside[parent].plus(q.below.plus(q.guarantee.beyond(q.below)))
		}
	}
	a.tree.root.fair = slices.Clone(a.tree.total)
	a.tree.portionOf(a.tree.root, own, aside).divide()
}

// portionOf determines the least and the most that a node and those below it get.
func (t *tree) portionOf(n *node, own map[*node]*quota, aside map[*node]vector) *portion {
	p := &portion{node: n, weight: n.weight, aside: aside[n], least: slices.Clone(aside[n]), most: slices.Clone(aside[n])}
	for _, kid := range n.kids {
		if kid.client != nil {
			kid.client.addDemand(&p.most, t.total)
			continue
		}
		k := t.portionOf(kid, own, aside)
		p.least.addAll(k.least, 1)
		p.most.addAll(k.most, 1)
		p.kids = append(p.kids, k)
	}
	t.discountPast(p.kids)
	p.most = p.most.atMost(t.total)
	if q := own[n]; q != nil {
		p.least.addAll(q.guarantee.beyond(p.least), 1)
		for _, l := range q.limits {
			p.most.add(l.name, min(l.amount-p.most.get(l.name), 0))
		}
	}
	p.most.addAll(p.least.beyond(p.most), 1)
	return p
}

// addDemand adds what the client could use. As long as it takes offers, that's everything of the resources that it occupies or waits for.
func (c *client) addDemand(demand *vector, total vector) {
	for name, all := range total {
		amount := c.occupied.get(name)
		if c.wants() && (amount > 0 || c.request != nil && c.request.sum.get(name) > 0) {
			amount = all
		}
		demand.add(name, amount)
	}
}

// divide shares out the node's fair share among those below it.
func (p *portion) divide() {
	for _, k := range p.kids {
		k.node.fair.reset()
	}
	for name, amount := range p.node.fair.beyond(p.aside) {
		level := p.level(name, amount)
		for _, k := range p.kids {
			k.node.fair.add(name, k.at(name, level))
		}
	}
	for _, k := range p.kids {
		k.divide()
	}
}

// at returns how much of a resource the portion gets if a weight of 1 gets the level.
func (p *portion) at(name int, level float64) int64 {
	return max(p.least.get(name), int64(math.Round(min(level*p.weight, float64(p.most.get(name))))))
}

// level finds, by bisection, the highest level at which the amount is enough for all children.
func (p *portion) level(name int, amount int64) float64 {
	var low, high float64
	for _, k := range p.kids {
		high = max(high, float64(k.most.get(name))/k.weight)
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

// shareLeft returns how much more of the request's resources may be kept for it. Its role and all ancestors must stay within their
// fair shares, unless a guarantee entitles the role to more.
func (r *request) shareLeft() vector {
	left := make(vector, len(r.sum))
	for name := range left {
		amount := int64(unlimited)
		for n := r.client.node.parent; n.parent != nil && !r.pinned; n = n.parent { // an owner also needs the CPUs beside its GPUs
			amount = min(amount, n.fair.get(name)-n.occupied.get(name)-n.kept.get(name))
		}
		if q := r.client.node.quota; q != nil && q.path == r.client.role {
			amount = max(amount, -q.excess(name))
		}
		left[name] = max(amount, 0)
	}
	return left
}

// usedShare returns how much of its fair share the request's role occupies, as a fraction.
func (r *request) usedShare() float64 {
	n := r.client.node.parent
	return n.occupied.fractionOf(n.fair)
}
