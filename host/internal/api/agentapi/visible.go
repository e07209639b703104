package agentapi

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// selection says which containers to list. The zero value means those of executors.
type selection struct {
	nested, standalone bool
	// only is the ID of the only one to list, without those of its parents, or empty.
	only string
}

// visible returns the running containers that the caller may see, and the containerizer's ids for them.
func (e *Endpoints) visible(ctx context.Context, who auth.Principal, which selection) (out []container, ids []string, err error) {
	s, err := e.currentState()
	if err != nil {
		return nil, nil, err
	}
	v := &viewer{}
	all := e.selected(s, v, which)
	actions := []authorizer.Action{authorizer.ViewContainer}
	if which.standalone {
		actions = append(actions, authorizer.ViewStandaloneContainer)
	}
	for _, action := range actions {
		view, err := e.Control.View(ctx, who, action)
		if err != nil {
			return nil, nil, endpoint.AccessError(err)
		}
		for _, t := range all {
			if (t.executor != nil) == (action == authorizer.ViewContainer) && view.Allows(ctx, &t.Container) {
				out, ids = append(out, container{target: t}), append(ids, t.id)
			}
		}
		if err := cmp.Or(view.Err(), v.err); err != nil {
			return nil, nil, endpoint.AccessError(err)
		}
	}
	const containerBytes = 2 << 10 // with its usage
	return out, ids, admit.From(ctx).Hold(int64(len(out)) * containerBytes)
}

// askPlugins calls ask for a read. Meanwhile, the request has a seat among the streams: there are too few for reads to wait in, and without
// any, a client could start any number of calls to plugins. It returns an error if ask does, or if the request has ended.
func askPlugins(ctx context.Context, ask func() error) error {
	if err := endpoint.Enter(ctx, admit.Streams); err != nil {
		return err
	}
	if err := ask(); err != nil {
		return err
	}
	return endpoint.Enter(ctx, admit.Reads)
}

// selected returns the running containers of a selection, whoever may see them.
func (e *Endpoints) selected(s *agent.State, v *viewer, which selection) []*target {
	var all []*target
	roots := map[string]*target{}
	for f := range s.Frameworks() {
		object := v.frameworkObject(f)
		for x := range f.Executors() {
			root := executorTarget(x, executorObject(s, object, x))
			all, roots[root.Name] = append(all, root), root
			if which.nested {
				for _, task := range root.tasks() {
					all = append(all, root.withTask(task))
				}
			}
		}
	}
	if which.nested || which.standalone {
		all = append(all, e.launchedIn(roots, which)...)
	}
	return slices.DeleteFunc(all, func(t *target) bool {
		return t.ended || which.only != "" && !strings.HasSuffix("."+t.Name, "."+which.only)
	})
}

// launchedIn returns the containers of a selection that clients have launched. It adds standalone ones to roots.
func (e *Endpoints) launchedIn(roots map[string]*target, which selection) (all []*target) {
	for _, c := range e.Agent.Launched().All() { // parents come first
		if !c.Nested() && which.standalone {
			roots[c.Name] = &target{}
		}
		if root := roots[c.Root()]; root != nil && (which.nested || !c.Nested()) {
			all = append(all, root.withLaunched(c))
		}
	}
	return all
}
