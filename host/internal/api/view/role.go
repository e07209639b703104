package view

import (
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master/quota"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	quotav1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/quota"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// Role is a role, with its own resources and those of its descendants.
type Role struct {
	Name   string
	Weight float64
	// Frameworks are the IDs of the subscribed frameworks that the caller may see.
	Frameworks []string
	quota.Role
	// Shortfall says why the role has less than its guarantee, if it does.
	Shortfall string
}

// Roles yields the roles that the caller may see, sorted by name. These are the roles with frameworks, resources, a
// quota or a weight, their ancestors, and the default role.
func (v *Viewer) Roles(ctx context.Context) iter.Seq[*Role] {
	return func(yield func(*Role) bool) {
		settings, usage, frameworks := v.State.Roles(), v.State.RoleUsage(), map[string][]string{}
		for f := range v.Frameworks(ctx, v.State.Frameworks()) {
			for _, name := range f.Roles {
				frameworks[name] = append(frameworks[name], f.ID)
			}
		}
		names := withAncestors(maps.Keys(frameworks), maps.Keys(usage.Roles), maps.Keys(settings.Quotas), maps.Keys(settings.Weights))
		for name := range auth.Select(ctx, v.roles, slices.Values(names), roleObject) {
			why, _ := usage.Shortfall(name)
			if !yield(&Role{Name: name, Weight: settings.Weight(name), Frameworks: frameworks[name], Role: usage.Roles[name], Shortfall: why}) {
				return
			}
		}
	}
}

// withAncestors returns the given roles, their ancestors and the default role, sorted.
func withAncestors(lists ...iter.Seq[string]) []string {
	names := map[string]bool{resource.DefaultRole: true}
	for _, roles := range lists {
		for role := range roles {
			for name := range quota.Lineage(role) {
				names[name] = true
			}
		}
	}
	return sorted(names)
}

func roleObject(name string) auth.Object { return &auth.Role{Name: name} }

// Held returns what is allocated or offered.
func (r *Role) Held() resource.Quantities {
	if all, err := r.Allocated.Add(r.Offered); err == nil {
		return all
	}
	return r.Allocated // the sum over all agents overflows
}

// Message converts the role for GET_ROLES.
func (r *Role) Message() *mesos.Role {
	m := &mesos.Role{Name: &r.Name, Weight: &r.Weight, Resources: scalars(r.Held())}
	for _, id := range r.Frameworks {
		m.Frameworks = append(m.Frameworks, &mesos.FrameworkID{Value: &id})
	}
	return m
}

func scalars(q resource.Quantities) (out []*mesos.Resource) {
	for name, amount := range q.All() {
		out = append(out, &mesos.Resource{Name: &name, Type: mesos.Value_SCALAR.Enum(), Scalar: &mesos.Value_Scalar{Value: new(amount.Float())}})
	}
	return out
}

// Weights returns the weights that aren't 1, of the roles that the caller may see.
func (v *Viewer) Weights(ctx context.Context) (out []*mesos.WeightInfo) {
	all := v.State.Roles().Weights
	for role := range auth.Select(ctx, v.roles, slices.Values(sorted(all)), roleObject) {
		out = append(out, &mesos.WeightInfo{Role: &role, Weight: new(all[role])})
	}
	return out
}

// WithQuota returns the roles that have a quota which the caller may get, sorted.
func (v *Viewer) WithQuota(ctx context.Context) (roles []string) {
	allowed, err := v.control.View(ctx, v.who, authorizer.GetQuota)
	if err == nil {
		roles = slices.Collect(auth.Select(ctx, allowed, slices.Values(sorted(v.State.Roles().Quotas)), roleObject))
		err = allowed.Err()
	}
	if err != nil {
		v.err = err
	}
	return roles
}

// QuotaConfig converts a role's quota.
func (v *Viewer) QuotaConfig(role string) *quotav1.QuotaConfig {
	q := v.State.Roles().Quotas[role]
	return &quotav1.QuotaConfig{Role: &role, Guarantees: wire.QuantitiesToMesos(q.Guarantees), Limits: wire.LimitsToMesos(q.Limits)}
}

// QuotaInfo converts a role's guarantees to the older format.
func (v *Viewer) QuotaInfo(role string) *quotav1.QuotaInfo {
	return &quotav1.QuotaInfo{Role: &role, Guarantee: scalars(v.State.Roles().Quotas[role].Guarantees)}
}
