package sim

import (
	"math"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// Some runs check fairness instead of faults. Their frameworks launch one small task on every offer, so the cluster is
// always full, and as tasks end, the shares must approach the weights.

const (
	saturateEvery    = 50                // seeds
	saturatedMachine = "cpus:12;mem:384" // offers count towards shares, so no memory may be left over
	// Frameworks begin when everybody is there. Shares are measured once the first tasks have ended.
	greedyFrom, measureFrom, measureUntil = 8 * time.Second, 15 * time.Second, 25 * time.Second
)

// greedyRoles has the role of each framework.
var greedyRoles = []string{"a/x", "a/y", "b"}

// planSaturation changes the plan, and gives the roles weights.
func (w *world) planSaturation() {
	p := &w.plan
	p.saturated, p.machines, p.schedulers, p.faults = true, 2, len(greedyRoles), nil
	p.slowMessages, p.lazy, p.sloppy, p.executors = 0, 0, 0, 0
	w.registry.Weights["a/x"], w.registry.Weights["b"] = float64(2+w.rng.IntN(3)), []float64{0.25, 0.5, 3}[w.rng.IntN(3)]
}

// grab launches a task with one cpu, or declines the offer if it's too small.
func (s *client) grab(o *mesos.Offer) {
	has, _ := wire.FromMesos(o.GetResources()) // the ledger has checked them
	need, _ := resource.Parse("cpus:1;mem:32", resource.DefaultRole)
	if s.w.now < greedyFrom || !has.Unallocate().Contains(need) {
		s.decline([]*mesos.Offer{o}, 0)
		return
	}
	tasks := []*mesos.TaskInfo{s.task(o.GetAgentId(), need)}
	if s.call(&scheduler.Call{Type: scheduler.Call_ACCEPT.Enum(), Accept: &scheduler.Call_Accept{
		OfferIds: []*mesos.OfferID{o.GetId()}, Filters: filters(0), Operations: []*mesos.Offer_Operation{s.launch(nil, tasks)},
	}}) {
		s.w.ledger.askedAll(s.owner, nil, tasks)
	}
}

// checkFairness lets the cluster run, and compares the average shares with the weights.
func (w *world) checkFairness() {
	has, all := map[string]float64{}, 0.0
	for at := measureFrom; at < measureUntil; at += time.Second {
		for w.broken == nil && w.now < at && w.advance() {
		}
		u := w.leader.state.RoleUsage()
		for _, role := range greedyRoles {
			cpus := u.Roles[role].Allocated.Get("cpus").Float()
			has[role], all = has[role]+cpus, all+cpus
		}
	}
	w.cover.hit("check", "fairness")
	x, b := w.registry.Weights["a/x"], w.registry.Weights["b"]
	for i, fair := range []float64{x / (x + 1) / (b + 1), 1 / (x + 1) / (b + 1), b / (b + 1)} {
		const tolerance = 0.1 // between two and three tasks
		if share := has[greedyRoles[i]] / all; !(math.Abs(share-fair) < tolerance) {
			w.violate("role %s has %.2f of a saturated cluster, but the weights %v give it %.2f", greedyRoles[i], share, w.registry.Weights, fair)
		}
	}
}
