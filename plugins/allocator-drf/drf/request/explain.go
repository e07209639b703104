package request

import (
	"fmt"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// Why a request waits, besides the reasons that all allocators have.
const (
	ReasonKeeping    allocator.ReasonCode = "keeping"
	ReasonNeverFits  allocator.ReasonCode = "never_fits"
	ReasonBackingOff allocator.ReasonCode = "backing_off"
	reasonOffered    allocator.ReasonCode = "offered"
	ReasonTooMany    allocator.ReasonCode = "too_many_requests"
)

// A framework can ask for resources with any names, and all waiters have to fit into one message. So a waiter has only a few short names
// that no agent has ever had.
const maxUnknownNames, maxUnknownLength = 4, 64

// Waiter describes a request for operators.
func (q *Queue) Waiter(now time.Time, r *Request) allocator.Waiter {
	c, names := r.Client, q.cluster.Names
	w := allocator.Waiter{Framework: c.Framework.ID, Since: r.Since, Wants: r.wants(names), Kept: c.Node.Kept.ByName(names)}
	w.Code, w.Text = q.WhyWaiting(now, r)
	return w
}

// wants returns the sum of what the framework has asked for.
func (r *Request) wants(n *vector.Names) map[string]float64 {
	sum, unknown := make(map[string]float64), 0
	for _, p := range r.asked {
		for name, amount := range p.Amounts.All() {
			_, known := n.Index[name]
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

// WhyWaiting describes the state of a request.
func (q *Queue) WhyWaiting(now time.Time, r *Request) (allocator.ReasonCode, string) {
	if r.deferred != nil {
		return ReasonTooMany, fmt.Sprintf(
			"The principal has more than %d requests. Nothing is kept for this one until older ones are withdrawn.", MaxRequestsEach)
	}
	switch r.State {
	case inactive:
		if r.Client.Suppressed {
			return allocator.ReasonSuppressed, "Nothing is kept for the request while the framework suppresses offers."
		}
		return allocator.ReasonInactive, "Nothing is kept for the request while the framework is disconnected."
	case Uncontended:
		return allocator.ReasonNothingFree, "No other framework wants offers, so this one is offered whatever becomes free."
	case overShare:
		return allocator.ReasonShare, "The role has its fair share, so nothing is kept for the request."
	case inadmissible:
		if r.exceedsLimit() {
			return allocator.ReasonQuotaLimit, "The request is larger than the role's quota limit."
		}
		return ReasonNeverFits, fmt.Sprintf(
			"The request wouldn't fit even if all suitable agents were idle, or it has more than %d different tasks. Nothing is kept for it.", maxShapes)
	case backingOff:
		until, scope := q.pauseOf(r)
		left := max(until.Sub(now), 0)
		if scope == largeRequests {
			return ReasonBackingOff, fmt.Sprintf(
				"The request is larger than what is left of the role's fair share. For another %s, room is kept only for requests that fit into that.", left.Round(time.Second))
		}
		return ReasonBackingOff, fmt.Sprintf(
			"Resources were kept for a request that didn't use them. Nothing is kept for another %s.", left.Round(time.Second))
	case keeping:
		return ReasonKeeping, "Resources are kept for the request as they become free, until it fits."
	case atShare:
		return ReasonKeeping, "The role's whole fair share is kept for the request. The rest has to come from ordinary offers."
	case offered:
		return reasonOffered, "The framework has been offered what it asked for."
	default:
		return allocator.ReasonShare, "The allocator will look at the request in its next cycle."
	}
}
