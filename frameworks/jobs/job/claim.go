package job

import (
	"cmp"
	"maps"
	"slices"
)

// A claim is a cluster-wide resource that a job holds: either a Route.Claim or DoorClaim. The job's team must have
// permission for the claim the whole time, not just when the job is submitted.

// DoorClaim is the claim of a front door. It can't collide with a route's claim, because host names have no underscores.
const DoorClaim = "front_door"

// Claims tracks a job's disallowed claims: the hosts, ports or front door that its team has no permission for. It's never modified.
type Claims struct {
	// Exempt lists the claims that the job keeps anyway, because an administrator or another user with extra rights made them.
	Exempt []string `json:"exempt,omitempty"`
	// Lost has the claims that were revoked. Their routes aren't served, and a front door that loses its claim is stopped.
	Lost []string `json:"lost,omitempty"`
	// Reason is the policies' reason for revoking the first claim in Lost.
	Reason string `json:"reason,omitempty"`
}

// HasLost reports whether a claim was taken away. c can be nil.
func (c *Claims) HasLost(claim string) bool { return c != nil && slices.Contains(c.Lost, claim) }

// Equal reports whether two Claims are the same. Either can be nil.
func (c *Claims) Equal(o *Claims) bool {
	if c == nil || o == nil {
		return c == o
	}
	return slices.Equal(c.Exempt, o.Exempt) && slices.Equal(c.Lost, o.Lost) && c.Reason == o.Reason
}

// Checked returns the new Claims after a policy check. The denied map holds the reason for each denied claim. On a
// job's first check, c is nil, and denied claims become exempt instead of lost.
func (c *Claims) Checked(denied map[string]string) *Claims {
	next := &Claims{}
	for _, claim := range slices.Sorted(maps.Keys(denied)) {
		if c == nil || slices.Contains(c.Exempt, claim) {
			next.Exempt = append(next.Exempt, claim)
		} else {
			next.Lost = append(next.Lost, claim)
			next.Reason = cmp.Or(next.Reason, Shorten(denied[claim]))
		}
	}
	return next
}

// Renewed returns the updated Claims after the policies have granted claims to a user. The made argument lists all of the
// granted claims. The exempt argument lists the subset that the user has permission for but the team doesn't. c can be nil.
func (c *Claims) Renewed(made, exempt []string) *Claims {
	next := *cmp.Or(c, &Claims{})
	others := func(claims []string) []string {
		return slices.DeleteFunc(slices.Clone(claims), func(claim string) bool { return slices.Contains(made, claim) })
	}
	next.Exempt = slices.Sorted(slices.Values(append(others(next.Exempt), exempt...)))
	if next.Lost = others(next.Lost); len(next.Lost) == 0 {
		next.Lost, next.Reason = nil, ""
	}
	return &next
}

// Claimed returns the spec's claims, sorted.
func (s *Spec) Claimed() (claims []string) {
	for _, r := range s.Routes {
		claims = append(claims, r.Claim())
	}
	if s.Task.FrontDoor != nil {
		claims = append(claims, DoorClaim)
	}
	slices.Sort(claims)
	return slices.Compact(claims)
}

// Claiming returns the versions whose claims the job holds. The result is the same whether or not the job is stopped.
func (j *Job) Claiming() (versions []*Version) {
	for _, v := range j.Versions {
		inUse := v == j.Current() || v.Number == j.Stable
		isDoor := v.Spec.Task.FrontDoor != nil
		// An old version of a front door gets TLS keys for as long as it has rendered templates, so it still needs its claim.
		if inUse && len(v.Spec.Routes) > 0 || isDoor && (inUse || j.Rendering(v.Revision) != nil) {
			versions = append(versions, v)
		}
	}
	return versions
}
