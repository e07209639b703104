package view

import (
	"sync"
	"unicode/utf8"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// FrameworkObject returns a framework as policies see it.
func FrameworkObject(f *master.Framework) *auth.Framework {
	return &auth.Framework{
		ID: f.ID, Name: f.Name, User: f.User, Principal: f.Principal, Roles: f.Roles,
		Labels: func() *mesos.Labels { return f.Info().GetLabels() },
	}
}

// TaskObject returns a task as policies see it.
func TaskObject(s *master.State, t *master.Task, f *auth.Framework) *auth.Task {
	role := ""
	for r := range t.Resources.All() {
		role = r.Role
		break
	}
	return &auth.Task{
		ID: t.ID, Role: role, State: t.State.String(), Agent: t.Agent, AgentUser: taskUserOn(s, t.Agent), Framework: f, Info: t.Info,
	}
}

// lazyTask is a TaskObject that is only built if a policy needs more than the task's ID and framework. Most don't.
type lazyTask struct {
	state     *master.State
	task      *master.Task
	framework *auth.Framework
	built     *auth.Task
}

func (t *lazyTask) whole() *auth.Task {
	if t.built == nil {
		t.built = TaskObject(t.state, t.task, t.framework)
	}
	return t.built
}

// Kind returns TaskKind.
func (*lazyTask) Kind() authorizer.Kind { return authorizer.TaskKind }

// Field implements authorizer.FieldSource.
func (t *lazyTask) Field(name string) authorizer.Value {
	switch {
	case name == "framework":
		return authorizer.FieldsValue(t.framework)
	case name == "id" && utf8.ValidString(t.task.ID):
		return authorizer.OptionalString(t.task.ID)
	}
	return t.whole().Field(name)
}

// Each implements authorizer.FieldSource.
func (t *lazyTask) Each(yield func(string, authorizer.Value) bool) { t.whole().Each(yield) }

// LaunchObjects returns a function that converts the tasks that a framework launches on an offer to tasks as policies
// see them.
func LaunchObjects(s *master.State, f *master.Framework, o *master.Offer) func(*mesos.TaskInfo) *auth.Task {
	framework, user := FrameworkObject(f), taskUserOn(s, o.Agent)
	var attributes []resource.Attribute
	if a := s.Agent(o.Agent); a != nil {
		attributes = a.Attributes
	}
	framework.Labels = sync.OnceValue(framework.Labels)
	return func(info *mesos.TaskInfo) *auth.Task {
		return &auth.Task{
			ID: info.GetTaskId().GetValue(), Role: o.Role, Agent: o.Agent, AgentUser: user, AgentAttributes: attributes, Framework: framework,
			Info: func() *mesos.TaskInfo { return info },
		}
	}
}

// taskUserOn returns the user that all tasks on an agent run as, or "" if each has its own.
func taskUserOn(s *master.State, agent string) string {
	if a := s.Agent(agent); a != nil {
		return a.TaskUser
	}
	return ""
}

// AgentObject returns an agent as policies see it, whether it is registered, expected back, unreachable or gone. It
// returns nil for an unknown agent.
func AgentObject(s *master.State, id string) *auth.Agent {
	if a := s.Agent(id); a != nil {
		return &auth.Agent{ID: id, Hostname: a.Hostname, Region: a.Region, Zone: a.Zone, Attributes: a.Attributes}
	}
	for a := range s.RecoveredAgents() {
		if a.ID == id {
			return AgentInfoObject(a.ID, a.Info())
		}
	}
	_, unreachable := s.Unreachable(id)
	if _, gone := s.Gone(id); gone || unreachable {
		return &auth.Agent{ID: id}
	}
	return nil
}

// AgentInfoObject returns the object for policies of the agent with an ID and a description.
func AgentInfoObject(id string, info *mesos.AgentInfo) *auth.Agent {
	domain := info.GetDomain().GetFaultDomain()
	attributes, err := wire.AttributesFromMesos(info.GetAttributes())
	if err != nil { // always nil: the master has validated them
		attributes = nil
	}
	return &auth.Agent{
		ID: id, Hostname: info.GetHostname(), Region: domain.GetRegion().GetName(), Zone: domain.GetZone().GetName(), Attributes: attributes,
	}
}
