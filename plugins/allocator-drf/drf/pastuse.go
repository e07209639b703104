package drf

import (
	"math"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/usage"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// pastInterval is how often past use is computed again.
const pastInterval = time.Minute

// pastUse is what roles have used on average, with a half-life. It counts toward their shares, like what they use now.
type pastUse struct {
	// byPath has each role with its subroles, and under ROLE/selfName the role's own frameworks.
	byPath map[string]vector
	at     time.Time
}

// followUsage is called before each allocation. By then, the whole snapshot has arrived.
func (a *Allocator) followUsage(now time.Time) {
	var byRole map[string]map[string]float64
	a.record(func(r *usage.Recorder) {
		r.SnapshotComplete()
		if a.config.UsageHalfLife > 0 && now.Sub(a.tree.past.at).Abs() >= pastInterval {
			byRole = r.PastUse(now, a.config.UsageHalfLife)
		}
	})
	if byRole == nil {
		return
	}
	past := pastUse{byPath: map[string]vector{}, at: now}
	for role, amounts := range byRole {
		var average vector
		for name, amount := range amounts {
			average.add(a.names.of(name), int64(amount*1000)) // vectors have thousandths
		}
		for path, ok := role+"/"+selfName, true; ok; path, ok = resource.ParentRole(path) {
			sum := past.byPath[path]
			sum.addAll(average, 1)
			past.byPath[path] = sum
		}
	}
	a.tree.setPast(past)
}

func (t *tree) setPast(past pastUse) {
	t.past, t.stale = past, true
	for path, n := range t.roles {
		n.past = past.byPath[path]
		if self := n.kids[selfName]; self != nil {
			self.past = past.byPath[path+"/"+selfName]
		}
	}
}

// restorePast gives a new node its past use, so that a role doesn't get rid of that by leaving.
func (t *tree) restorePast(n *node, role string) {
	if len(t.past.byPath) == 0 {
		return
	}
	if n.name == selfName {
		role += "/" + selfName
	}
	n.past = t.past.byPath[role]
	t.refresh(n)
}

// leastDiscount is the smallest factor for a weight, so that no past takes all of a role's fair share away.
const leastDiscount = 1.0 / 64

// discountPast lowers the weights with which siblings divide their parent's fair share, or their requests would undo the effect of past
// use. As in Slurm, a weight is halved each time that the past use reaches the part that the weight stands for.
func (t *tree) discountPast(siblings []*portion) {
	sum := 0.0
	for _, p := range siblings {
		sum += p.weight
	}
	for _, p := range siblings {
		p.weight *= max(math.Exp2(-t.dominantWithPast(p.node, nil)*sum/p.weight), leastDiscount)
	}
}

// dominantWithPast returns the largest fraction of a resource that a node's past use and some more amounts make up together.
func (t *tree) dominantWithPast(n *node, more vector) (share float64) {
	for i, amount := range n.past {
		if total := t.total.get(i); total > 0 && !t.excluded[i] {
			share = max(share, float64(amount+more.get(i))/float64(total))
		}
	}
	return share
}
