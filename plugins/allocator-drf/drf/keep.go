package drf

import (
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// stake is how a claim stands while its request is served.
type stake struct {
	*claim
	want    vector // the need, less what is reserved for the role and free: other roles can't take that
	free    vector // unreserved, and not promised to another request
	offered vector // in outstanding offers
	taken   vector // the part of free that goes to the request
}

// missing returns what the claim still lacks.
func (s *stake) missing() vector { return s.want.beyond(s.offered).beyond(s.taken) }

// gather offers a request its room if all pieces fit, and otherwise keeps what it may. It adds what is still missing to promised.
func (a *Allocator) gather(now time.Time, r *request, promised map[*agent]vector) error {
	if r.ticket == 0 {
		a.requests.tickets++
		r.ticket, r.attempt = a.requests.tickets, attempt{began: now, grew: now, launched: slices.Clone(r.client.launched)}
	}
	r.attempt.fitted = r.attempt.fitted || !r.exceedsShare()
	stakes := a.stakesOf(r, r.claims, promised)
	share, allowed := r.shareLeft(), a.quotaLeft(r)
	missing := a.distribute(stakes, allowed)
	if missing.isZero() {
		a.topUp(stakes, allowed.atMost(share))
		return a.offerRoom(now, r, stakes)
	}
	if lent, err := a.lendRoom(now, r, stakes, allowed); lent || err != nil {
		r.state = requestKeeping
		return err
	}
	missing = a.distribute(stakes, allowed.atMost(share))
	kept := a.topUp(stakes, allowed.atMost(share))
	guaranteed := r.isGuaranteed()
	for _, s := range stakes {
		promised[s.agent] = promised[s.agent].plus(s.missing())
		if err := a.keepOrOffer(now, r, s, guaranteed); err != nil {
			return err
		}
	}
	r.state = requestKeeping
	for name, left := range a.whole(share.beyond(kept)) {
		if left == 0 && missing.get(name) > 0 && !r.pinned {
			r.state = requestAtShare
		}
	}
	if a.watch(now, r, kept); r.state == requestAtShare {
		return a.offerRest(now, r, stakes)
	}
	return nil
}

// keepOrOffer keeps what a stake has taken. But a role may use its guarantee as it likes, so it's first offered room that is enough for a piece.
func (a *Allocator) keepOrOffer(now time.Time, r *request, s *stake, guaranteed bool) error {
	if guaranteed && s.holdsPiece(r) {
		if offered, err := a.handOver(now, r, s); offered || err != nil {
			return err
		}
	}
	if err := a.keep(r.client, s); err != nil {
		return fmt.Errorf("keep resources on agent %s: %w", s.agent.ID, err)
	}
	return nil
}

func (a *Allocator) stakesOf(r *request, claims []*claim, promised map[*agent]vector) []*stake {
	stakes := make([]*stake, len(claims))
	for i, c := range claims {
		free := c.agent.available()
		stakes[i] = &stake{
			claim: c, want: c.need.beyond(a.amountsFor(r.client, free.Reserved())),
			free:    a.amountsFor(r.client, free.Unreserved()).beyond(promised[c.agent]),
			offered: a.offeredTo(r.client, c.agent).beyond(c.agent.borrowedOffersOf(r.client)),
		}
	}
	return stakes
}

// quotaLeft returns how much more of the request's resources quotas allow its role.
func (a *Allocator) quotaLeft(r *request) vector {
	left := make(vector, len(r.sum))
	for name := range left {
		left[name], _ = a.quotas.room(r.client.node.quota, "", name)
	}
	return left
}

// distribute gives the stakes what their offers lack, within a budget. It returns what is still missing.
func (a *Allocator) distribute(stakes []*stake, budget vector) (missing vector) {
	for _, s := range stakes {
		s.taken = a.whole(s.want.beyond(s.offered).atMost(s.free).atMost(budget))
		budget = budget.beyond(s.taken)
		missing.addAll(s.missing(), 1)
	}
	return missing
}

// topUp uses the rest of a budget to stand in for offers, which the framework may be about to decline. It returns all that is taken.
func (a *Allocator) topUp(stakes []*stake, budget vector) (taken vector) {
	for _, s := range stakes {
		taken.addAll(s.taken, 1)
	}
	for _, s := range stakes {
		more := a.whole(s.want.atMost(s.free).beyond(s.taken).atMost(budget.beyond(taken)))
		s.taken.addAll(more, 1)
		taken.addAll(more, 1)
	}
	return taken
}

// whole rounds the GPUs in v down, because they can't be split. It returns v.
func (a *Allocator) whole(v vector) vector {
	if name, known := a.names.index["gpus"]; known && name < len(v) {
		v[name] -= v[name] % 1000
	}
	return v
}

// cut returns up to the given amounts of the resources.
func (a *Allocator) cut(r resource.Resources, amounts vector) (resource.Resources, error) {
	var parts []resource.Resource
	amounts = slices.Clone(amounts)
	for x := range r.All() {
		if !fungible(x) {
			continue
		}
		if name := a.names.of(x.Name); amounts.get(name) > 0 {
			x.Scalar = min(x.Scalar, resource.Scalar(amounts[name]))
			amounts[name] -= int64(x.Scalar)
			parts = append(parts, x)
		}
	}
	return resource.New(parts...)
}

// keep withholds what a stake has taken from offers, along with the ports that its pieces need.
func (a *Allocator) keep(c *client, s *stake) error {
	if s.taken.isZero() {
		return nil
	}
	ag := s.agent
	kept, err := a.cut(ag.available().Unreserved(), s.taken)
	if err == nil && s.ports > 0 {
		kept, err = kept.Add(highestPorts(portsIn(ag.available()), min(s.ports, max(countPorts(ag.Total)/4, 1))))
	}
	if err != nil {
		return err
	}
	all, err := ag.kept.Add(kept)
	if err != nil {
		return err
	}
	s.kept, ag.kept, ag.fresh = kept, all, false
	a.countKept(c, s.claim, 1)
	return nil
}

// unkeep releases what is kept for a request. Its plan stays.
func (a *Allocator) unkeep(r *request) {
	for _, c := range slices.Concat(r.claims, r.handed) {
		if c.kept.IsEmpty() {
			continue
		}
		ag := c.agent
		if _, noted := a.requests.changed[ag]; !noted {
			a.requests.changed[ag] = ag.kept
		}
		a.countKept(r.client, c, -1)
		c.kept, ag.kept, ag.fresh = resource.Resources{}, ag.kept.Minus(c.kept), false
	}
}

// unkeepAll releases all kept room until the requests are served again.
func (a *Allocator) unkeepAll() {
	for _, r := range a.requests.all {
		a.unkeep(r)
	}
}

func (a *Allocator) countKept(c *client, cl *claim, sign int64) {
	a.scratch.reset()
	a.scratch.scalars(a.names, cl.kept)
	for n := c.node; n != nil; n = n.parent {
		n.kept.addAll(a.scratch, sign)
	}
	if !a.quotas.isEmpty() {
		a.quotas.countUse(a.names, cl.agent, c, cl.kept, sign)
	}
}

// markReleased has the agents offered again on which less is kept than before.
func (a *Allocator) markReleased() {
	var released []*agent
	for ag, before := range a.requests.changed {
		if !ag.gone && !ag.kept.Contains(before) {
			released = append(released, ag)
		}
	}
	clear(a.requests.changed)
	slices.SortFunc(released, func(x, y *agent) int { return x.index - y.index }) // for a reproducible order
	for _, ag := range released {
		a.returned(ag, false)
	}
	if len(released) > 0 {
		a.releaseHeld()
	}
}
