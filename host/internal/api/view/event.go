package view

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/events"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// Events returns the events for those changes that the caller may see now. They don't refer to the state.
func (v *Viewer) Events(ctx context.Context, changes []master.Change) ([]events.Pending, error) {
	later := *v
	later.State = nil
	tasks := v.taskChanges(ctx, changes)
	var out []events.Pending
	for _, change := range changes {
		switch c := change.(type) {
		case master.TaskChange:
			if tasks[c] {
				out = append(out, taskEvents(c))
			}
		case master.FrameworkChange:
			news := c.List == master.Current && (c.Old == nil || c.New == nil || c.Updated())
			if news && v.frameworks.Allows(ctx, FrameworkObject(cmp.Or(c.New, c.Old))) {
				out = append(out, later.frameworkEvents(c))
			}
		case master.AgentChange:
			out = append(out, later.agentEvents(ctx, c))
		}
	}
	return out, v.Err()
}

// taskChanges returns the changes of tasks that have events, and that the caller may see.
func (v *Viewer) taskChanges(ctx context.Context, changes []master.Change) map[master.TaskChange]bool {
	var candidates []master.TaskChange
	frameworks, visible := map[*master.Framework]bool{nil: false}, map[master.TaskChange]bool{}
	for _, change := range changes {
		c, ok := change.(master.TaskChange)
		if !ok || !c.Added() && !c.Updated() {
			continue
		}
		if _, decided := frameworks[c.Framework]; !decided {
			frameworks[c.Framework] = v.frameworks.Allows(ctx, FrameworkObject(c.Framework))
		}
		if frameworks[c.Framework] {
			candidates = append(candidates, c)
		}
	}
	object := func(c master.TaskChange) auth.Object {
		return TaskObject(v.State, c.New, FrameworkObject(c.Framework))
	}
	for c := range auth.Select(ctx, v.tasks, slices.Values(candidates), object) {
		visible[c] = true
	}
	return visible
}

func taskEvents(c master.TaskChange) events.Pending {
	t := c.New
	if c.Added() {
		return events.Pending{Events: func() []*operator.Event { return events.TaskAdded(TaskMessage(t)) }}
	}
	return events.Pending{Events: func() []*operator.Event {
		all := statuses(t)
		return events.TaskUpdated(t.Framework, t.State, all[max(0, len(all)-c.NewStatuses()):])
	}}
}

// frameworkEvents leaves out the framework's resources and offers: it takes a pass over the whole cluster to find them.
func (v *Viewer) frameworkEvents(c master.FrameworkChange) events.Pending {
	return events.Pending{Events: func() []*operator.Event {
		m := v.FrameworkMessage(cmp.Or(c.New, c.Old))
		m.OfferConstraints, m.UnregisteredTime = nil, cmp.Or(m.GetUnregisteredTime(), Time(time.Unix(0, 0))) // as in Mesos
		return events.Framework(m, c.Old == nil, c.New == nil)
	}}
}

func (v *Viewer) agentEvents(ctx context.Context, c master.AgentChange) events.Pending {
	return events.Pending{Events: func() []*operator.Event {
		if c.New == nil {
			id := &mesos.AgentID{Value: &c.Old.ID}
			return []*operator.Event{{Type: operator.Event_AGENT_REMOVED.Enum(), AgentRemoved: &operator.Event_AgentRemoved{AgentId: id}}}
		}
		m := v.AgentMessage(ctx, c.New)
		m.Active = new(c.New.InService()) // the master may still be adding its tasks, and no event says when that's done
		return []*operator.Event{{Type: operator.Event_AGENT_ADDED.Enum(), AgentAdded: &operator.Event_AgentAdded{Agent: m}}}
	}}
}
