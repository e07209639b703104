package drf

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// Why a request waits, besides the reasons that all allocators have.
const (
	reasonKeeping    allocator.ReasonCode = "keeping"
	reasonNeverFits  allocator.ReasonCode = "never_fits"
	reasonBackingOff allocator.ReasonCode = "backing_off"
	reasonOffered    allocator.ReasonCode = "offered"
	reasonTooMany    allocator.ReasonCode = "too_many_requests"
)

// A framework can ask for resources with any names, and all waiters have to fit into one message. So a waiter has only a few short names
// that no agent has ever had.
const maxUnknownNames, maxUnknownLength = 4, 64

var _ allocator.ShareReporter = (*Allocator)(nil)

// Shares implements allocator.ShareReporter.
func (a *Allocator) Shares(r allocator.SharesRequest) ([]allocator.Share, error) {
	a.divide(r.Now)
	waiters := make(map[string][]allocator.Waiter)
	for _, one := range a.requests.all {
		waiters[one.client.role] = append(waiters[one.client.role], a.waiter(r.Now, one))
	}
	roles := setOf(slices.Collect(maps.Keys(a.quotas.roles)))
	for role, n := range a.tree.roles {
		if !n.occupied.isZero() || len(waiters[role]) > 0 {
			roles[role] = true
		}
	}
	for role := range a.terms.roles {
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
	if n := a.tree.roles[role]; n != nil {
		s.Fair = n.fair.byName(a.names)
	} else if q := a.quotas.roles[role]; q != nil {
		s.Fair = q.guarantee.byName(a.names)
	}
	return s
}

func (a *Allocator) waiter(now time.Time, r *request) allocator.Waiter {
	w := allocator.Waiter{Framework: r.client.framework.ID, Since: r.since, Wants: r.wants(a.names), Kept: r.client.node.kept.byName(a.names)}
	w.Code, w.Text = a.whyWaiting(now, r)
	a.describeRecall(now, r, &w)
	return w
}

// wants returns the sum of what the framework has asked for.
func (r *request) wants(n *names) map[string]float64 {
	sum, unknown := make(map[string]float64), 0
	for _, p := range r.asked {
		for name, amount := range p.Amounts.All() {
			_, known := n.index[name]
			if _, listed := sum[name]; !known && !listed && name != "ports" {
				if unknown == maxUnknownNames || len(name) > maxUnknownLength {
					continue
				}
				unknown++
			}
			sum[name] += amount.Float() * float64(p.Count)
		}
	}
	return sum
}

// whyWaiting describes the state of a request.
func (a *Allocator) whyWaiting(now time.Time, r *request) (allocator.ReasonCode, string) {
	if r.deferred != nil {
		return reasonTooMany, fmt.Sprintf("The principal has more than %d requests. Nothing is kept for this one until older ones are withdrawn.", maxRequestsEach)
	}
	switch r.state {
	case requestInactive:
		if r.client.suppressed {
			return allocator.ReasonSuppressed, "Nothing is kept for the request while the framework suppresses offers."
		}
		return allocator.ReasonInactive, "Nothing is kept for the request while the framework is disconnected."
	case requestUnopposed:
		return allocator.ReasonNothingFree, "No other framework wants offers, so this one is offered whatever becomes free."
	case requestOverShare:
		return allocator.ReasonShare, "The role has its fair share, so nothing is kept for the request."
	case requestImpossible:
		if r.exceedsLimit() {
			return allocator.ReasonQuotaLimit, "The request is larger than the role's quota limit."
		}
		return reasonNeverFits, fmt.Sprintf(
			"The request wouldn't fit even if all suitable agents were idle, or it has more than %d different tasks. Nothing is kept for it.", maxShapes)
	case requestBackingOff:
		until, scope := a.requests.pauseOf(r)
		left := max(until.Sub(now), 0)
		if scope == largeRequests {
			return reasonBackingOff, fmt.Sprintf(
				"The request is larger than what is left of the role's fair share. For another %s, room is kept only for requests that fit into that.", left.Round(time.Second))
		}
		return reasonBackingOff, fmt.Sprintf("Resources were kept for a request that didn't use them. Nothing is kept for another %s.", left.Round(time.Second))
	case requestKeeping:
		return reasonKeeping, "Resources are kept for the request as they become free, until it fits."
	case requestAtShare:
		return reasonKeeping, "The role's whole fair share is kept for the request. The rest has to come from ordinary offers."
	case requestOffered:
		return reasonOffered, "The framework has been offered what it asked for."
	default:
		return allocator.ReasonShare, "The allocator will look at the request in its next cycle."
	}
}
