// Package view selects the part of a master's state that a caller may see, and converts it to the messages of the
// operator API.
//
// It imports host/internal/master for the state, host/internal/auth to ask what the caller may see, and host/internal/api/endpoint for long lists.
package view

import (
	"context"
	"iter"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Viewer is a state as one caller may see it. It decides about each object when the object is read, so it needs little
// memory. Use it for one request only, and on one goroutine.
type Viewer struct {
	// State is the whole state, including what the caller may not see.
	State *master.State

	control                  *auth.Control
	who                      auth.Principal
	frameworks, tasks, roles *auth.View
	providers                *auth.View // nil until an agent has one
	// decided has the latest decisions about roles. Many resources have the same role.
	decided map[string]bool
	err     error
}

// New asks the authorizer what a caller may see of a state.
func New(ctx context.Context, control *auth.Control, who auth.Principal, state *master.State) (*Viewer, error) {
	v := &Viewer{State: state, control: control, who: who, decided: map[string]bool{}}
	for _, ask := range []struct {
		view   **auth.View
		action authorizer.Action
	}{{&v.frameworks, authorizer.ViewFramework}, {&v.tasks, authorizer.ViewTask}, {&v.roles, authorizer.ViewRole}} {
		var err error
		if *ask.view, err = control.View(ctx, who, ask.action); err != nil {
			return nil, err
		}
	}
	return v, nil
}

// Err returns the first error that occurred while objects were selected, an *auth.UnavailableError or that of Hold, or
// nil. After an error, some objects may be missing.
func (v *Viewer) Err() error {
	for _, view := range []*auth.View{v.frameworks, v.tasks, v.roles} {
		if err := view.Err(); err != nil {
			return err
		}
	}
	return v.err
}

// Hold books memory that the response keeps on the request's ticket. If the request is shed, Err says so.
func (v *Viewer) Hold(ctx context.Context, bytes int) {
	if err := admit.From(ctx).Hold(int64(bytes)); err != nil {
		v.err = err
	}
}

// Settings reports whether the caller may see the master's settings.
func (v *Viewer) Settings(ctx context.Context) bool { return v.sees(ctx, authorizer.ViewFlags) }

// Orphans yields the tasks that belong to no framework. The master knows too little about them for the rules about tasks, so
// only those who may read its log see them.
func (v *Viewer) Orphans(ctx context.Context) iter.Seq[*master.Orphan] {
	if !v.sees(ctx, authorizer.AccessMesosLog) {
		return func(func(*master.Orphan) bool) {}
	}
	return v.State.Orphans()
}

func (v *Viewer) sees(ctx context.Context, action authorizer.Action) bool {
	seen, err := v.control.Sees(ctx, v.who, action, auth.Cluster{})
	if err != nil {
		v.err = err
	}
	return seen
}

// Frameworks yields the frameworks that the caller may see.
func (v *Viewer) Frameworks(ctx context.Context, all iter.Seq[*master.Framework]) iter.Seq[*master.Framework] {
	return auth.Select(ctx, v.frameworks, all, func(f *master.Framework) auth.Object { return FrameworkObject(f) })
}

// Framework reports whether a framework exists, and the caller may see it.
func (v *Viewer) Framework(ctx context.Context, id string) bool {
	f := v.State.Framework(id)
	return f != nil && v.frameworks.Allows(ctx, FrameworkObject(f))
}

// PastFramework reports whether the caller may see a framework of which only the name, the principal and one role are known.
func (v *Viewer) PastFramework(ctx context.Context, name, principal, role string) bool {
	return v.frameworks.Allows(ctx, &auth.Framework{Name: name, Principal: principal, Roles: []string{role}, Labels: func() *mesos.Labels { return nil }})
}

// TaskList returns a framework's tasks, or those of all frameworks if the ID is empty.
type TaskList func(framework string) iter.Seq[*master.Task]

// Tasks yields the tasks of a framework that the caller may see, or of all frameworks if the ID is empty. Tasks of a
// hidden framework are hidden, too.
func (v *Viewer) Tasks(ctx context.Context, framework string, list TaskList) iter.Seq[*master.Task] {
	if v.frameworks.All() && v.tasks.All() {
		return list(framework)
	}
	return v.tasksOf(ctx, v.Frameworks(ctx, v.known(framework)), list)
}

// TasksOf yields the tasks that the caller may see of a framework that the caller may see.
func (v *Viewer) TasksOf(ctx context.Context, f *master.Framework, list TaskList) iter.Seq[*master.Task] {
	if v.tasks.All() {
		return list(f.ID)
	}
	return v.tasksOf(ctx, func(yield func(*master.Framework) bool) { yield(f) }, list)
}

func (v *Viewer) tasksOf(ctx context.Context, frameworks iter.Seq[*master.Framework], list TaskList) iter.Seq[*master.Task] {
	type task struct {
		*master.Task
		framework *auth.Framework
	}
	all := func(yield func(task) bool) {
		for f := range frameworks {
			object := FrameworkObject(f)
			for t := range list(f.ID) {
				if !yield(task{t, object}) {
					return
				}
			}
		}
	}
	return func(yield func(*master.Task) bool) {
		for t := range auth.Select(ctx, v.tasks, all, func(t task) auth.Object { return &lazyTask{state: v.State, task: t.Task, framework: t.framework} }) {
			if !yield(t.Task) {
				return
			}
		}
	}
}

// known yields the framework with the given ID, which may have completed, or all frameworks if the ID is empty.
func (v *Viewer) known(id string) iter.Seq[*master.Framework] {
	return func(yield func(*master.Framework) bool) {
		for _, all := range []iter.Seq[*master.Framework]{v.State.Frameworks(), v.State.CompletedFrameworks()} {
			for f := range all {
				if (id == "" || id == f.ID) && !yield(f) {
					return
				}
			}
		}
	}
}

// maxDecided is how many decisions about roles a Viewer remembers.
const maxDecided = 1000

// Role reports whether the caller may see a role.
func (v *Viewer) Role(ctx context.Context, name string) bool {
	if v.roles.All() {
		return true
	}
	ok, known := v.decided[name]
	if !known {
		if len(v.decided) == maxDecided {
			clear(v.decided)
		}
		ok = v.roles.Allows(ctx, &auth.Role{Name: name})
		v.decided[name] = ok
	}
	return ok
}

// Resources returns the resources that are neither reserved for nor allocated to a hidden role. It lists each shared volume once, no matter
// how many tasks use it.
func (v *Viewer) Resources(ctx context.Context, all resource.Resources) resource.Resources {
	if all = all.SharedOnce(); v.roles.All() {
		return all
	}
	return all.Filter(func(r resource.Resource) bool {
		for _, reservation := range r.Reservations {
			if !v.Role(ctx, reservation.Role) {
				return false
			}
		}
		return r.Role == "" || v.Role(ctx, r.Role)
	})
}

// owns reports whether a framework belongs to the caller. Callers may see all resources of their own frameworks, even
// if the roles are hidden.
func (v *Viewer) owns(f *master.Framework) bool { return v.who.Name != "" && f.Principal == v.who.Name }

// Usage is what a framework uses and is offered, as the caller may see it.
type Usage struct {
	Used, Offered resource.Resources
	Offers        []*master.Offer
	InverseOffers []*master.InverseOffer // outstanding ones
}

// WithUsage yields the frameworks that the caller may see, with their usage on all agents.
func (v *Viewer) WithUsage(ctx context.Context, all iter.Seq[*master.Framework]) iter.Seq2[*master.Framework, *Usage] {
	return func(yield func(*master.Framework, *Usage) bool) {
		for page := range Pages(v.Frameworks(ctx, all)) {
			usages := v.usages(ctx, page)
			for _, f := range page {
				if !yield(f, usages[f.ID]) {
					return
				}
			}
		}
	}
}

// pageSize is how many values are in a page.
const pageSize = 1000

// Pages yields the values in pages. Sums over the whole cluster, such as the usage of each framework, are computed for one
// page at a time: each page takes another pass over the state, but little memory.
func Pages[T any](all iter.Seq[T]) iter.Seq[[]T] {
	return func(yield func([]T) bool) {
		var page []T
		for x := range all {
			if page = append(page, x); len(page) < pageSize {
				continue
			}
			if !yield(page) {
				return
			}
			page = page[:0]
		}
		if len(page) > 0 {
			yield(page)
		}
	}
}

// usages returns the usage of some frameworks by ID. It visits all agents and offers.
func (v *Viewer) usages(ctx context.Context, frameworks []*master.Framework) map[string]*Usage {
	all, owned := map[string]*Usage{}, map[string]bool{}
	for _, f := range frameworks {
		all[f.ID], owned[f.ID] = &Usage{}, v.owns(f)
	}
	uses := map[string][]*master.Use{}
	for a := range v.State.Agents() {
		for i := range a.Uses {
			if id := a.Uses[i].Framework; all[id] != nil {
				uses[id] = append(uses[id], &a.Uses[i])
			}
		}
	}
	for o := range v.State.Offers() {
		if u := all[o.Framework]; u != nil && (owned[o.Framework] || v.Role(ctx, o.Role)) {
			u.Offers = append(u.Offers, o)
		}
	}
	for id, u := range all {
		u.Used = resource.Sum(uses[id], func(use **master.Use) resource.Resources { return (*use).Used.Minus((*use).Ending) })
		u.Offered = resource.Sum(uses[id], func(use **master.Use) resource.Resources { return (*use).Offered })
		for o := range v.State.InverseOffers(id) {
			if o.Outstanding {
				u.InverseOffers = append(u.InverseOffers, o)
			}
		}
		if !owned[id] {
			u.Used, u.Offered = v.Resources(ctx, u.Used), v.Resources(ctx, u.Offered)
		}
	}
	return all
}
