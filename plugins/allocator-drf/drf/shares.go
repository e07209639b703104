package drf

import (
	"cmp"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// Shares implements allocator.ShareReporter.
func (a *Allocator) Shares(r allocator.SharesRequest) ([]allocator.Share, error) {
	a.requests.UpdateFairShares(r.Now)
	waiters := make(map[string][]allocator.Waiter)
	for _, one := range a.requests.All {
		w := a.requests.Waiter(r.Now, one)
		a.preemptor.Describe(r.Now, one, &w)
		waiters[one.Client.Role] = append(waiters[one.Client.Role], w)
	}
	roles := cluster.SetOf(slices.Collect(maps.Keys(a.cluster.Quotas.Roles)))
	for role, n := range a.cluster.Tree.Roles {
		if !n.Occupied.IsZero() || len(waiters[role]) > 0 {
			roles[role] = true
		}
	}
	for role := range a.cluster.Terms {
		roles[role] = true
	}
	var out []allocator.Share
	for _, role := range slices.Sorted(maps.Keys(roles)) {
		out = append(out, a.shareOf(role, waiters[role]))
	}
	a.describeLending(out)
	return out, nil
}

func (a *Allocator) shareOf(role string, waiters []allocator.Waiter) allocator.Share {
	slices.SortFunc(waiters, func(x, y allocator.Waiter) int {
		return cmp.Or(x.Since.Compare(y.Since), cmp.Compare(x.Framework, y.Framework))
	})
	s := allocator.Share{Role: role, Waiters: waiters}
	if n := a.cluster.Tree.Roles[role]; n != nil {
		s.Fair = n.Fair.ByName(a.cluster.Names)
	} else if q := a.cluster.Quotas.Roles[role]; q != nil {
		s.Fair = q.Guarantee.ByName(a.cluster.Names)
	}
	return s
}

// describeLending adds to the shares what their roles lend and borrow.
func (a *Allocator) describeLending(shares []allocator.Share) {
	borrowed := map[string]vector.Vector{}
	for _, ag := range a.cluster.AgentList {
		for _, l := range ag.Loans {
			if l.Task != "" {
				borrowed[l.Role] = borrowed[l.Role].Plus(l.Amounts)
			}
		}
	}
	for i := range shares {
		s := &shares[i]
		s.Borrow, s.Borrowed = a.cluster.Terms[s.Role].Borrow, borrowed[s.Role].ByName(a.cluster.Names)
		held, borrowable := a.cluster.Quotas.HeldBack(a.cluster.Quotas.Of(s.Role))
		s.HeldBack, s.Borrowable = held.ByName(a.cluster.Names), borrowable.ByName(a.cluster.Names)
		if one := a.cluster.Quotas.Roles[s.Role]; one != nil {
			s.Lendable, s.Lent = one.LendingLimit.ByName(a.cluster.Names), a.cluster.Quotas.Lent(one).ByName(a.cluster.Names)
		}
	}
}
