package agentapi

import (
	"context"
	"iter"
	"net/http"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/events"
	"github.com/mezzo-cluster/mezzo/host/internal/api/feed"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// Feed passes the changes of the state machine to subscribers.
type Feed = feed.Feed[agent.State, agent.Change]

// subscribe answers SUBSCRIBE. Mesos's agents have no such call, so it has the master's messages and a path of its own.
func (e *Endpoints) subscribe(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	message := &operator.Call{}
	done, err := e.Calls.Read(r, who, message)
	if err != nil {
		return err
	}
	done()
	if message.GetType() != operator.Call_SUBSCRIBE {
		return endpoint.BadRequest("Expecting the call SUBSCRIBE; send other calls to /api/v1")
	}
	media, err := endpoint.AcceptMedia(r)
	if err != nil {
		return err
	}
	if err := endpoint.Enter(r.Context(), admit.Reads); err != nil { // for the snapshot
		return err
	}
	return events.Source[agent.State, agent.Change]{
		Feed: e.Feed,
		Snapshot: func(ctx context.Context, s *agent.State) (endpoint.Part, func() error, error) {
			v, err := e.viewOf(ctx, who, s)
			if err != nil {
				return endpoint.Part{}, nil, err
			}
			return v.snapshot(ctx), v.Err, nil
		},
		Select: func(ctx context.Context, s *agent.State, changes []agent.Change) ([]events.Pending, error) {
			v, err := e.viewOf(ctx, who, s)
			if err != nil {
				return nil, err
			}
			return v.events(ctx, changes), v.Err()
		},
	}.Serve(w, r, who, media, e.Subscribers)
}

// snapshot returns the tasks and frameworks as in the master's GET_STATE.
func (v *viewer) snapshot(ctx context.Context) endpoint.Part {
	frameworks := func(all iter.Seq[*agent.Framework], active bool) iter.Seq[proto.Message] {
		return func(yield func(proto.Message) bool) {
			for f := range all {
				if seen := v.framework(ctx, f); seen != nil && !yield(frameworkMessage(seen.info, active)) {
					return
				}
			}
		}
	}
	return endpoint.Part{Name: "get_state", Parts: []endpoint.Part{
		{Name: "get_tasks", Lists: []endpoint.List{
			v.taskList(ctx, "tasks", func(x *agent.Executor) []*agent.Task { return slices.Concat(x.Queued, x.Tasks, x.Terminated) }),
			v.taskList(ctx, "completed_tasks", func(x *agent.Executor) []*agent.Task { return x.Completed }),
		}},
		{Name: "get_frameworks", Lists: []endpoint.List{
			{Name: "frameworks", Each: frameworks(v.state.Frameworks(), true)},
			{Name: "completed_frameworks", Each: frameworks(slices.Values(v.state.CompletedFrameworks()), false)},
		}},
	}}
}

func frameworkMessage(info *mesos.FrameworkInfo, active bool) *operator.Response_GetFrameworks_Framework {
	return &operator.Response_GetFrameworks_Framework{FrameworkInfo: info, Active: &active, Connected: &active, Recovered: new(false)}
}

// events returns the events for the changes that the caller may see.
func (v *viewer) events(ctx context.Context, changes []agent.Change) []events.Pending {
	var out []events.Pending
	var f *framework
	for i, c := range changes {
		if c.Forgotten > 0 {
			continue
		}
		if i == 0 || c.Framework != changes[i-1].Framework { // decoding a large description takes much longer than the rest
			f = v.framework(ctx, c.Framework)
		}
		if f != nil && (c.Task == nil || v.tasks_.Allows(ctx, taskObject(v.state, f.object, c.Task))) {
			out = append(out, events.Pending{Events: func() []*operator.Event { return eventsOf(c) }})
		}
	}
	return out
}

// eventsOf ignores errors of decoding: the agent has encoded or checked these messages itself.
func eventsOf(c agent.Change) []*operator.Event {
	if c.Task == nil {
		info, _ := c.Framework.Message()
		return events.Framework(frameworkMessage(info, true), c.Added, c.Removed)
	}
	if c.Added {
		task, _ := c.Task.Message()
		return events.TaskAdded(task)
	}
	statuses := make([]*mesos.TaskStatus, len(c.Statuses))
	for i, encoded := range c.Statuses {
		statuses[i] = &mesos.TaskStatus{}
		_ = proto.Unmarshal(encoded, statuses[i])
	}
	return events.TaskUpdated(c.Framework.ID, c.Task.State, statuses)
}
