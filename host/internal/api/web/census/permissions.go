package census

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// permissions select what somebody may see, by the same rules as the API.
type permissions struct {
	// key is the same only for permissions that select the same.
	key                      string
	frameworks, tasks, roles *auth.View
	decided                  map[string]bool // about roles
}

const (
	// keepDecisions is how long decisions about single objects count if the policies don't change. They may depend on the
	// time, or on other services.
	keepDecisions = 30 * time.Second
	// maxDecided is how many decisions about roles are remembered.
	maxDecided = 10_000
)

func permissionsOf(ctx context.Context, control *auth.Control, who auth.Principal) (*permissions, error) {
	key, generation := "", control.Generation()
	var views []*auth.View
	for _, action := range []authorizer.Action{authorizer.ViewFramework, authorizer.ViewTask, authorizer.ViewRole} {
		v, err := control.View(ctx, who, action)
		if err != nil {
			return nil, err
		}
		condition, ok := v.Condition()
		if !ok {
			condition = fmt.Sprintf("%q %q %q %d %d", who.Name, who.Groups, who.Claims, generation, time.Now().Truncate(keepDecisions).Unix())
		}
		key, views = key+condition+"\n", append(views, v)
	}
	return &permissions{key: key, frameworks: views[0], tasks: views[1], roles: views[2], decided: map[string]bool{}}, nil
}

func (p *permissions) err() error { return cmp.Or(p.frameworks.Err(), p.tasks.Err(), p.roles.Err()) }

func (p *permissions) selectFrameworks(ctx context.Context, list iter.Seq[*master.Framework]) iter.Seq[*master.Framework] {
	return auth.Select(ctx, p.frameworks, list, func(f *master.Framework) auth.Object { return view.FrameworkObject(f) })
}

// selectTasks yields the visible tasks of visible frameworks. It reads the list twice.
func (p *permissions) selectTasks(ctx context.Context, s *master.State, list iter.Seq[*Task]) iter.Seq[*Task] {
	if p.frameworks.All() && p.tasks.All() {
		return list
	}
	owners := map[*master.Framework]*auth.Framework{}
	for t := range list {
		owners[t.Owner] = nil
	}
	for f := range p.selectFrameworks(ctx, maps.Keys(owners)) {
		owners[f] = view.FrameworkObject(f)
	}
	candidates := func(yield func(*Task) bool) {
		for t := range list {
			if owners[t.Owner] != nil && !yield(t) {
				return
			}
		}
	}
	return auth.Select(ctx, p.tasks, candidates, func(t *Task) auth.Object { return view.TaskObject(s, t.Task, owners[t.Owner]) })
}

func (p *permissions) role(ctx context.Context, name string) bool {
	ok, known := p.decided[name]
	if !known && p.roles.Err() == nil {
		if len(p.decided) == maxDecided {
			clear(p.decided)
		}
		ok = p.roles.Allows(ctx, &auth.Role{Name: name})
		p.decided[name] = ok
	}
	return ok
}

// agent returns an agent, which may be nil, without the resources of hidden roles.
func (p *permissions) agent(ctx context.Context, a *Agent) *Agent {
	if a == nil || a.Registered == nil || p.roles.All() {
		return a
	}
	seen := *a
	seen.measure(func(role string) bool { return p.role(ctx, role) })
	return &seen
}
