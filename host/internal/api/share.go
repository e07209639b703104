package api

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	apiview "github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/quota"
)

const (
	// maxShares limits how many roles without a quota have metrics.
	maxShares = 1000
	// With more than fewAgents, all requests use the same shares for sharesLast.
	fewAgents  = 500
	sharesLast = 30 * time.Second
)

// roleMetrics has the metrics of the roles that have resources or a quota. It is safe for concurrent use.
type roleMetrics struct {
	mu     sync.Mutex
	of     *master.Roles
	byRole map[string]map[string]float64 // replaced, never changed
	until  time.Time
}

// add adds the metrics of the roles that the caller may see.
func (r *roleMetrics) add(ctx context.Context, control *auth.Control, who auth.Principal, s *master.State, into map[string]float64) error {
	v, err := apiview.New(ctx, control, who, s)
	if err != nil {
		return err
	}
	for role, metrics := range r.get(s) {
		if v.Role(ctx, role) {
			maps.Copy(into, metrics)
		}
	}
	return v.Err()
}

func (r *roleMetrics) get(s *master.State) map[string]map[string]float64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Now().After(r.until) || r.of != s.Roles() {
		u := s.RoleUsage()
		if r.byRole, r.of = measureRoles(u, s.Roles().Quotas), s.Roles(); u.Agents > fewAgents {
			r.until = time.Now().Add(sharesLast)
		}
	}
	return r.byRole
}

func measureRoles(u *quota.Usage, quotas quota.Set) map[string]map[string]float64 {
	all := map[string]map[string]float64{}
	for _, role := range append(slices.Sorted(maps.Keys(u.Roles))[:min(len(u.Roles), maxShares)], slices.Collect(maps.Keys(quotas))...) {
		r, m := u.Roles[role], map[string]float64{"allocator/mesos/roles/" + role + "/shares/dominant": u.Share(role)}
		put := func(name, kind string, amount float64) {
			prefix := "allocator/mesos/quota/roles/" + role + "/resources/" + name + "/"
			m[prefix+kind], m[prefix+"consumed"] = amount, r.Consumed.Get(name).Float()
			m[prefix+"offered_or_allocated"] = (r.Allocated.Get(name) + r.Offered.Get(name)).Float()
		}
		for name, amount := range quotas[role].Guarantees.All() {
			put(name, "guarantee", amount.Float())
		}
		for name, limit := range quotas[role].Limits.All() {
			put(name, "limit", limit.Float())
		}
		all[role] = m
	}
	return all
}
