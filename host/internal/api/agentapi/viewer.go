package agentapi

import (
	"context"
	"iter"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// viewer is an agent's state as one caller may see it. Use it for one request only, and on one goroutine.
type viewer struct {
	state                         *agent.State
	frameworks, executors, tasks_ *auth.View
	err                           error
	// latest and decoded cache one framework's description. Caching more would be costly: a description is many times larger
	// once it's decoded, and no limit counts that.
	latest  *agent.Framework
	decoded *mesos.FrameworkInfo
}

// viewer returns the current state as the caller may see it. The caller must call done when it has written the response.
func (e *Endpoints) viewer(ctx context.Context, who auth.Principal) (v *viewer, done func(), err error) {
	done = e.Feed.Keep(ctx, who.Name)
	if v, err = e.view(ctx, who); err != nil {
		done()
		return nil, nil, err
	}
	return v, done, nil
}

func (e *Endpoints) view(ctx context.Context, who auth.Principal) (*viewer, error) {
	state, err := e.currentState()
	if err != nil {
		return nil, err
	}
	v, err := e.viewOf(ctx, who, state)
	return v, endpoint.AccessError(err)
}

func (e *Endpoints) viewOf(ctx context.Context, who auth.Principal, state *agent.State) (_ *viewer, err error) {
	v := &viewer{state: state}
	for _, ask := range []struct {
		view   **auth.View
		action authorizer.Action
	}{
		{&v.frameworks, authorizer.ViewFramework}, {&v.executors, authorizer.ViewExecutor}, {&v.tasks_, authorizer.ViewTask},
	} {
		if *ask.view, err = e.Control.View(ctx, who, ask.action); err != nil {
			return nil, err
		}
	}
	return v, nil
}

// Err returns an error that occurred while objects were selected or decoded, or nil.
func (v *viewer) Err() error {
	for _, view := range []*auth.View{v.frameworks, v.executors, v.tasks_} {
		if err := view.Err(); err != nil {
			return err
		}
	}
	return v.err
}

// framework is a framework that the caller may see.
type framework struct {
	*agent.Framework
	info   *mesos.FrameworkInfo
	object *auth.Framework
}

// framework returns a framework, or nil if the caller may not see it.
func (v *viewer) framework(ctx context.Context, f *agent.Framework) *framework {
	object := v.frameworkObject(f)
	if !v.frameworks.Allows(ctx, object) || v.describe(f) == nil {
		return nil
	}
	return &framework{Framework: f, info: v.describe(f), object: object}
}

// frameworkObject returns a framework as policies see it. Most policies need only the principal, so the description is
// decoded on demand. Otherwise, each read would decode other tenants' descriptions.
func (v *viewer) frameworkObject(f *agent.Framework) *auth.Framework {
	return &auth.Framework{ID: f.ID, Principal: f.Principal, Whole: func() *auth.Framework { return auth.FrameworkOf(v.describe(f)) }}
}

// describe decodes a framework's description. If it returns nil, v.err says why.
func (v *viewer) describe(f *agent.Framework) *mesos.FrameworkInfo {
	if f != v.latest {
		info, err := f.Message()
		if err != nil {
			v.err = err
			return nil
		}
		v.latest, v.decoded = f, info
	}
	return v.decoded
}

func (v *viewer) executor(ctx context.Context, f *framework, x *agent.Executor) bool {
	return v.executors.All() || v.executors.Allows(ctx, executorObject(v.state, f.object, x))
}

func executorObject(s *agent.State, f *auth.Framework, x *agent.Executor) *auth.Executor {
	return &auth.Executor{
		ID: x.ID, Name: x.Name, User: x.User, Agent: s.AgentID, Labels: x.Labels, Framework: f,
	}
}

// tasks yields the tasks that the caller may see. It decodes one at a time, because a slow client keeps it in memory.
func (v *viewer) tasks(ctx context.Context, f *framework, all []*agent.Task) iter.Seq[visibleTask] {
	return func(yield func(visibleTask) bool) {
		for _, t := range all {
			if !v.tasks_.All() && !v.tasks_.Allows(ctx, taskObject(v.state, f.object, t)) {
				continue
			}
			if m, err := t.Message(); err != nil {
				v.err = err
			} else if !yield(visibleTask{m, t.Resources}) {
				return
			}
		}
	}
}

// visibleTask is a task that the caller may see.
type visibleTask struct {
	*mesos.Task
	resources resource.Resources
}

func taskObject(s *agent.State, f *auth.Framework, t *agent.Task) *auth.Task {
	role := ""
	for r := range t.Resources.All() {
		role = r.Role
		break
	}
	return &auth.Task{
		ID: t.ID, Role: role, State: t.State.String(), Agent: s.AgentID, AgentUser: t.User, Framework: f,
		Info: func() *mesos.TaskInfo {
			info, err := t.TaskInfo()
			if err != nil {
				return &mesos.TaskInfo{}
			}
			return info
		},
	}
}
