package masterapi

import (
	"cmp"
	"net/http"
	"net/url"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// changes are the calls that change something.
var changes = []call{
	{
		kind: operator.Call_TEARDOWN, needs: "teardown", path: "/teardown", action: authorizer.TeardownFramework,
		change: teardown, form: teardownForm,
	},
	{
		kind: operator.Call_MARK_AGENT_GONE, needs: "mark_agent_gone", action: authorizer.MarkAgentGone, change: markAgentGone,
	},
	{
		kind: operator.Call_RESERVE_RESOURCES, needs: "reserve_resources", path: "/reserve", action: authorizer.ReserveResources,
		change: reserve, form: reserveForm, status: http.StatusAccepted,
	},
	{
		kind: operator.Call_CREATE_VOLUMES, needs: "create_volumes", path: "/create-volumes", action: authorizer.CreateVolume,
		change: createVolumes, form: createVolumesForm, status: http.StatusAccepted,
	},
	{
		kind: operator.Call_DESTROY_VOLUMES, needs: "destroy_volumes", path: "/destroy-volumes", action: authorizer.DestroyVolume,
		change: destroyVolumes, form: destroyVolumesForm, status: http.StatusAccepted,
	},
	{kind: operator.Call_GROW_VOLUME, needs: "grow_volume", action: authorizer.ResizeVolume, change: growVolume, status: http.StatusAccepted},
	{kind: operator.Call_SHRINK_VOLUME, needs: "shrink_volume", action: authorizer.ResizeVolume, change: shrinkVolume, status: http.StatusAccepted},
	{
		kind: operator.Call_UNRESERVE_RESOURCES, needs: "unreserve_resources", path: "/unreserve", action: authorizer.UnreserveResources,
		change: unreserve, form: unreserveForm, status: http.StatusAccepted,
	},
	{path: "/kill", action: authorizer.KillTask, form: killForm, status: http.StatusAccepted},
}

// teardown removes a framework.
func teardown(s *master.State, c *operator.Call) (*target, error) {
	id := c.GetTeardown().GetFrameworkId().GetValue()
	unknown := endpoint.BadRequest("No framework found with specified ID")
	f := s.Framework(id)
	if f == nil {
		return nil, unknown
	}
	owner := f.Principal
	return &target{
		name: "framework " + auth.ID(id), object: view.FrameworkObject(f), unknown: unknown,
		event: func(principal string, reply master.ReplyID) master.Event {
			return master.Teardown{Framework: id, Owner: owner, Principal: principal, Reply: reply}
		},
	}, nil
}

func teardownForm(s *master.State, form url.Values) (*target, error) {
	id := form.Get("frameworkId")
	if id == "" {
		return nil, endpoint.BadRequest("Missing 'frameworkId' query parameter in the request body")
	}
	return teardown(s, &operator.Call{Teardown: &operator.Call_Teardown{FrameworkId: &mesos.FrameworkID{Value: &id}}})
}

// markAgentGone gives up an agent for good.
func markAgentGone(s *master.State, c *operator.Call) (*target, error) {
	id := c.GetMarkAgentGone().GetAgentId().GetValue()
	agent := view.AgentObject(s, id)
	if agent == nil {
		return nil, endpoint.Errorf(http.StatusNotFound, "Agent '%s' not found", id)
	}
	return &target{
		name: "agent " + auth.ID(id), object: agent,
		event: func(principal string, reply master.ReplyID) master.Event {
			return master.MarkAgentGone{Agent: id, Principal: principal, Reply: reply}
		},
	}, nil
}

// killForm kills the task given by `task` and `framework`. `grace`, such as 10s, replaces the task's own grace period.
// The response doesn't wait for the task to end; its state shows when it has.
func killForm(s *master.State, form url.Values) (*target, error) {
	policy, err := killPolicy(form)
	if err != nil {
		return nil, err
	}
	framework, id := form.Get("framework"), form.Get("task")
	if framework == "" || id == "" {
		return nil, endpoint.BadRequest("the query must name a `framework` and a `task`")
	}
	unknown := endpoint.Errorf(http.StatusNotFound, master.NoTask)
	// Of a task that belongs to no framework, only the IDs are known.
	object, listed := &auth.Task{ID: id, Framework: &auth.Framework{ID: framework}, Info: func() *mesos.TaskInfo { return nil }}, false
	if t, f := cmp.Or(s.Task(framework, id), s.UnreachableTask(framework, id)), s.Framework(framework); t != nil && f != nil {
		object, listed = view.TaskObject(s, t, view.FrameworkObject(f)), true
	}
	owner := object.Framework.Principal
	return &target{
		name: "task " + auth.ID(id) + " of framework " + auth.ID(framework), object: object, unknown: unknown,
		mustSee: listed, hidden: !listed,
		event: func(principal string, reply master.ReplyID) master.Event {
			return master.KillTask{
				Framework: framework, Task: id, Owner: owner, Principal: principal, Policy: policy, Orphan: !listed, Reply: reply,
			}
		},
	}, nil
}

func killPolicy(form url.Values) (*mesos.KillPolicy, error) {
	if !form.Has("grace") {
		return nil, nil
	}
	grace, err := time.ParseDuration(form.Get("grace"))
	if err != nil || grace < 0 {
		return nil, endpoint.BadRequest("grace %q is not a duration such as 10s", form.Get("grace"))
	}
	return &mesos.KillPolicy{GracePeriod: &mesos.DurationInfo{Nanoseconds: proto.Int64(int64(grace))}}, nil
}
