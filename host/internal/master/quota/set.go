package quota

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Set has quotas by role.
type Set map[string]allocator.Quota

// With returns a copy in which some roles have new quotas, or an error if they don't fit together. An empty quota
// removes the role's.
func (s Set) With(changes Set) (Set, error) {
	next, names := Set{}, map[string]float64{}
	maps.Copy(next, s)
	maps.Copy(next, changes)
	maps.DeleteFunc(next, func(_ string, q allocator.Quota) bool { return q.Guarantees.IsEmpty() && q.Limits.IsEmpty() })
	for _, q := range next {
		maps.Copy(names, Numbers(q.Guarantees.All()))
		maps.Copy(names, Numbers(q.Limits.All()))
	}
	if len(next) > MaxRoles || len(names) > MaxNames {
		return nil, fmt.Errorf("there would be %d quotas for %d kinds of resources; the limits are %d and %d", len(next), len(names), MaxRoles, MaxNames)
	}
	promised := next.promised()
	for _, role := range slices.Sorted(maps.Keys(next)) {
		if limits := next[role].Limits; !limits.Contains(promised[role]) {
			return nil, fmt.Errorf("the guarantees within role '%s' add up to '%s', which exceeds its limits '%s'", role, promised[role], Text(Numbers(limits.All())))
		}
	}
	return next, nil
}

// promised returns each role's own guarantee, or the sum of its subroles' where that is more. The role "" is the cluster.
func (s Set) promised() map[string]resource.Quantities {
	all := map[string]resource.Quantities{}
	for role := range s {
		for name := range Lineage(role) {
			all[name] = resource.Quantities{}
		}
	}
	for _, role := range slices.Backward(slices.Sorted(maps.Keys(all))) { // subroles first
		all[role] = plus(all[role], s[role].Guarantees.Minus(all[role]))
		parent, _ := resource.ParentRole(role)
		all[parent] = plus(all[parent], all[role])
	}
	return all
}

// ErrCapacity means that guarantees add up to more than the cluster has.
var ErrCapacity = errors.New("exceed cluster capacity")

// Fits returns an error if the quotas guarantee more than the cluster has, or limit a role to less than it consumes. What
// is no worse than before is allowed, so that one forced change doesn't need all later ones to be forced.
func (s Set) Fits(before Set, u *Usage) error {
	const hint = "(use 'force' flag to bypass this check)"
	total := s.promised()[""]
	for name := range total.Minus(before.promised()[""]).All() {
		if total.Get(name) > u.capacity.Get(name) {
			return fmt.Errorf("total quota guarantees '%s' %w '%s' %s", Text(Numbers(total.All())), ErrCapacity, Text(Numbers(u.capacity.All())), hint)
		}
	}
	for _, role := range slices.Sorted(maps.Keys(s)) {
		for _, name := range s.Lowered(before, role) {
			if has, limit := u.Roles[role].Consumed.Get(name), s[role].Limits.Get(name); !limit.Covers(has) {
				return fmt.Errorf("role '%s' already consumes %s %s, more than the limit of %s %s", role, has, name, limit, hint)
			}
		}
	}
	return nil
}

// Lowered returns the resources for which a role has a lower limit than before.
func (s Set) Lowered(before Set, role string) (names []string) {
	for name, limit := range s[role].Limits.All() {
		if limit.Float() < before[role].Limits.Get(name).Float() {
			names = append(names, name)
		}
	}
	return names
}

// plus returns a sum, or a if it overflows. Guarantees can't, and real clusters don't.
func plus(a, b resource.Quantities) resource.Quantities {
	if b.IsEmpty() {
		return a
	}
	if sum, err := a.Add(b); err == nil {
		return sum
	}
	return a
}
