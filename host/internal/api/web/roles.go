package web

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/api/web/census"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
)

// role is a role together with those below it.
type role struct {
	name   string
	order  string // sorts each role directly before those below it
	parent *role
	census.Usage
	frameworks int
	// direct is set if the role itself has frameworks or tasks. rivals adds up the weights that divide its share: the roles directly
	// below it that want something, and 1 for the role itself if direct is set.
	direct bool
	rivals float64
	all    *master.Roles
}

// roleTree has roles by name. The root has the name "".
type roleTree map[string]*role

// Tenants can make up any number of roles. Beyond these limits, a role counts as a part of the one above it.
const (
	maxRoles     = 10_000
	maxDepth     = 8
	maxRolesEach = 200 // of a framework, unless they have resources
)

func (t roleTree) get(name string) *role {
	if t[name] != nil {
		return t[name]
	}
	r := t[""]
	for _, part := range strings.SplitN(name, "/", maxDepth+1) {
		below := name[:len(r.order)+len(part)]
		if t[below] == nil {
			if len(t) > maxRoles || len(below) > maxText || strings.Contains(part, "/") {
				break
			}
			t[below] = &role{name: below, order: r.order + part + "\x00", parent: r, all: r.all}
		}
		r = t[below]
	}
	return r
}

// compete notes that a role wants resources.
func (r *role) compete() {
	if r.direct {
		return
	}
	r.direct = true
	for weight := 1.0; r != nil; r, weight = r.parent, r.all.Weight(r.name) {
		counted := r.rivals > 0
		if r.rivals += weight; counted {
			return
		}
	}
}

// fair returns the part of the cluster that the role gets if all roles want more.
func (r *role) fair() float64 {
	switch {
	case r.rivals == 0:
		return 0
	case r.parent == nil:
		return 1
	}
	return r.parent.fair() * r.all.Weight(r.name) / r.parent.rivals
}

// listRoles returns the visible roles of some frameworks, and those that have resources, a quota or a weight, in the order of a tree.
func listRoles(ctx context.Context, s *census.Sight, subscribed []*master.Framework) []*role {
	tree := roleTree{"": {all: s.State.Roles()}}
	for name := range s.State.Roles().Quotas {
		tree.get(name)
	}
	for name := range s.State.Roles().Weights {
		tree.get(name)
	}
	for name, u := range s.UsageOf {
		if u.Used != (census.Amounts{}) {
			tree.get(name).compete()
		}
		for r := tree.get(name); r != nil; r = r.parent {
			r.Add(u, 1)
		}
	}
	for _, f := range subscribed {
		counted := map[*role]bool{}
		for _, name := range f.Roles[:min(len(f.Roles), maxRolesEach)] {
			tree.get(name).compete()
			for r := tree.get(name); r != nil && !counted[r]; r = r.parent {
				r.frameworks, counted[r] = r.frameworks+1, true
			}
		}
	}
	maps.DeleteFunc(tree, func(name string, _ *role) bool { return name == "" || !s.SeesRole(ctx, name) })
	return slices.SortedFunc(maps.Values(tree), func(a, b *role) int { return cmp.Compare(a.order, b.order) })
}

func (r *role) row(total census.Amounts) object {
	o := usage(r.Usage)
	o["id"], o["frameworks"], o["share"], o["fair"] = r.name, r.frameworks, r.Used.Share(total), r.fair()
	o["weight"] = r.all.Weight(r.name)
	return o
}

func roles(ctx context.Context, s *census.Sight, params url.Values) func() parts {
	found := census.Search(params.Get("q"))
	return func() parts {
		list := listRoles(ctx, s, slices.Collect(s.Frameworks(ctx, s.State.Frameworks())))
		list = slices.DeleteFunc(list, func(r *role) bool { return !found(census.TextOf(r.name)) })
		return tablePage(params, len(list), slices.Values(list), func(r *role) (string, any) { return r.name, r.row(s.Usage.Total) })
	}
}
