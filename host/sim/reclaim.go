package sim

import (
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/quota"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// reclaimTimeout is how long a role may have to wait for the resources that it lent. That allows for a few rounds of
// preemption notices, for tasks that ignore signals, and for launches that fail.
const reclaimTimeout = time.Minute

// reclaim checks that a role can get back the resources that it lent. It runs after the cluster has recovered. First the
// borrowers take all the resources they can get. Then the lending role (the owner) asks for its guarantee, and must get it.
func (w *world) reclaim() {
	w.plan.slowMessages = 0
	w.resetRoles(w.lending.guarantee)
	w.lending.stage = stageReclaim
	for _, s := range w.schedulers[1:] {
		s.revive()
	}
	w.runFor(time.Second)
	owner, cpus := w.schedulers[0], w.reclaimable()
	w.trace.begin("world", "reclaims").str("cpus", cpus.String()).end()
	owner.want(cpus)
	end, latest := w.now+reclaimTimeout, w.now+settleTimeout
	for w.broken == nil && !w.hasItsDemand(owner) {
		owner.announce()
		w.runFor(checkEvery)
		why := w.waiter().Text
		if strings.Contains(why, "nothing is taken back for another") { // the request is backing off after unused offers, so allow more time
			end = min(w.now+reclaimTimeout, latest)
		}
		if w.now > end {
			w.violate("owner %s still lacks %s of the %s cpus that it's guaranteed: %s",
				owner.name(), owner.demand.missing(), cpus, why)
		}
	}
	if cpus > 0 {
		w.cover.hit("check", "owner has its guarantee back")
	}
}

func (w *world) runFor(d time.Duration) {
	over := false
	w.after(d, func() { over = true })
	for w.broken == nil && !over && w.advance() {
	}
}

// resetRoles gives all roles the same weight, and removes all quotas except ownerRole's guarantee. Other roles may borrow all of it.
func (w *world) resetRoles(guarantee float64) {
	set, weights := quota.Set{}, map[string]float64{}
	for _, role := range quotaRoles {
		set[role], _ = quota.New(nil, nil) // can't fail: an empty quota is valid
		weights[role] = 1
	}
	set[ownerRole], _ = quota.New(map[string]float64{"cpus": guarantee}, nil)
	w.setTerms(guarantee, true)
	w.orderRoles(w.leader.state.ChangeQuotas(set, true))
	w.orderRoles(w.leader.state.ChangeWeights(weights))
}

// orderRoles sends the leader a change of quotas or weights, and waits for the reply. A non-nil err counts as a violation.
func (w *world) orderRoles(ev master.ChangeRoles, err error) {
	if err != nil {
		w.violate("change roles: %v", err)
		return
	}
	w.order(func(reply master.ReplyID) master.Event {
		ev.Reply = reply
		return ev
	})
	w.await(reclaimTimeout, "roles are unchanged", func() bool { return len(w.leader.check.replies) == 0 })
}

// reclaimable returns how many cpus of its unused guarantee ownerRole can expect to get, as a multiple of pieceCPUs. Only free, offered
// and borrowed cpus count. The rest can't be reclaimed: their tasks may have started under a lower quota or in a larger cluster.
func (w *world) reclaimable() resource.Scalar {
	s := w.leader.state
	borrowed, unused := w.borrowedResources(s), s.Roles().Quotas[ownerRole].Guarantees.Get("cpus")
	var room resource.Scalar
	for a := range s.Agents() {
		cpus := plainCPUs(a.Free) + plainCPUs(borrowed[a.ID])
		for _, u := range a.Uses {
			cpus += plainCPUs(u.Offered)
			unused -= u.Used.Filter(func(r resource.Resource) bool { return r.Role == ownerRole }).Amount("cpus")
		}
		room += cpus - cpus%pieceCPUs
	}
	return max(min(room, unused-unused%pieceCPUs), 0)
}

// hasItsDemand reports whether the master has launched enough tasks to meet the owner's demand.
func (w *world) hasItsDemand(owner *client) bool {
	for t := range owner.demand.tasks {
		if !t.known && !t.ended && exists(t.state) {
			return false
		}
	}
	return owner.demand.missing() == 0
}
