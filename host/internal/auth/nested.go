package auth

import (
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/task/taskinfo"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// Container is a container, for policies.
type Container struct {
	// Name has the IDs from the outermost container down to this one, joined by dots.
	Name string
	// User runs its command. Owner is the principal that has launched it, or that of its framework.
	User, Owner string
	// Trust says whether User is a user of the machine.
	Trust containerizer.Trust
	// Executor is nil in a standalone container.
	Executor *Executor
	// ForwardedPort is the port that the caller connects to, or 0.
	ForwardedPort uint16
	// TemplateUpdate is set for a session in which the job scheduler replaces the files of a task's templates.
	TemplateUpdate bool
}

// Kind returns ContainerKind.
func (*Container) Kind() authorizer.Kind { return authorizer.ContainerKind }

// Field implements authorizer.FieldSource.
func (c *Container) Field(name string) authorizer.Value {
	switch ids := strings.Split(c.Name, "."); {
	case name == "id":
		return text(ids[len(ids)-1])
	case name == "parent_id" && len(ids) > 1:
		return text(ids[len(ids)-2])
	case name == "root_id":
		return text(ids[0])
	case name == "user":
		return text(c.User)
	case name == "user_scope":
		return userScope(c.Trust)
	case name == "owner":
		return text(c.Owner)
	case name == "forwarded_port" && c.ForwardedPort != 0:
		return authorizer.NumberValue(float64(c.ForwardedPort))
	case name == "template_update" && c.TemplateUpdate:
		return authorizer.BoolValue(true)
	case c.Executor == nil:
	case name == "executor_user":
		return text(c.Executor.User)
	case name == "executor":
		return authorizer.FieldsValue(c.Executor)
	case name == "framework":
		return authorizer.FieldsValue(c.Executor.Framework)
	}
	return authorizer.Value{}
}

// Each implements authorizer.FieldSource.
func (c *Container) Each(yield func(string, authorizer.Value) bool) {
	each(c, []string{
		"id", "parent_id", "root_id", "user", "user_scope", "owner", "executor_user", "forwarded_port", "template_update",
		"executor", "framework",
	}, yield)
}

// NestedTask is a nested container of the type MESOS that policies see as a task.
// What it shares, it shares with its parent, not with the agent.
type NestedTask struct{ *Task }

// Field implements authorizer.FieldSource.
func (t NestedTask) Field(name string) authorizer.Value {
	switch c := t.info().GetContainer(); {
	case name == "privileges" && !c.GetLinuxInfo().GetShareCgroups():
		return list([]string{"own_cgroups"}) // it uses resources in addition to its parent's, and no master counts them
	case name == "privileges", name == "networks" && len(taskinfo.Networks(c)) == 0:
		return authorizer.Value{}
	}
	return t.Task.Field(name)
}

// Each implements authorizer.FieldSource.
func (t NestedTask) Each(yield func(string, authorizer.Value) bool) {
	names := []string{"privileges"}
	for name := range t.Task.Each {
		if name != "privileges" {
			names = append(names, name)
		}
	}
	each(t, names, yield)
}
