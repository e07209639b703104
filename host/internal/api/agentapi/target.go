package agentapi

import (
	"cmp"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/adhoc"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// target is a container that calls can be about: an executor's, that of a task in a group, or one that a client has launched.
type target struct {
	auth.Container
	id        string // the containerizer's
	resources resource.Resources
	executor  *agent.Executor  // nil in a standalone container
	launched  *adhoc.Container // nil unless a client has launched it
	ended     bool
}

// handle identifies the container of an authorized call. The call may then wait for a long time, and a target would keep all of
// its executor's tasks in memory, even after they've ended.
type handle struct {
	name, id string
	launched *adhoc.Container
	hadInput bool // only set for calls that attach to the input
}

// private reports whether a client other than an executor has launched the container.
func (t *target) private() bool { return t.launched != nil && t.launched.Private }

// executorUser returns the user that the container's executor or its framework has named, or "" in a standalone container.
func (t *target) executorUser() string {
	if t.executor == nil {
		return ""
	}
	return t.executor.User
}

var validID = regexp.MustCompile(`^[^./\\\x00-\x20\x7f]+$`)

// nameOf returns a container's IDs from the outermost to its own, joined by dots. field is where the call has the ID.
func nameOf(call proto.Message, field string, id *mesos.ContainerID) (string, error) {
	const longest = 242
	if id.GetParent() == nil && strings.Contains(field, "nested") {
		return "", endpoint.Invalid(call, "Expecting '%s.container_id.parent' to be present", field)
	}
	var parts []string
	for ; id != nil || parts == nil; id = id.GetParent() {
		if len(id.GetValue()) > longest || !validID.MatchString(id.GetValue()) {
			return "", endpoint.Invalid(call, "'%s.container_id' is invalid: %.300q must have 1 to %d bytes, without dots, slashes, spaces or control characters",
				field, id.GetValue(), longest)
		}
		if parts = append(parts, id.GetValue()); len(parts) > containerizer.MaxDepth {
			return "", endpoint.Invalid(call, "'%s.container_id' is invalid: it has more than %d levels", field, containerizer.MaxDepth)
		}
	}
	slices.Reverse(parts)
	return strings.Join(parts, "."), nil
}

// idOf is the reverse of nameOf.
func idOf(name string) (id *mesos.ContainerID) {
	for part := range strings.SplitSeq(name, ".") {
		id = &mesos.ContainerID{Value: &part, Parent: id}
	}
	return id
}

func notFound(name string) error {
	return endpoint.Errorf(http.StatusNotFound, "Container %s cannot be found", name)
}

// lookUp returns the container with a name, or nil. It may have ended.
func (e *Endpoints) lookUp(s *agent.State, name string) *target {
	rootName, _, _ := strings.Cut(name, ".")
	root := e.root(s, rootName)
	if root == nil || name == rootName {
		return root
	}
	c := e.Agent.Launched().Get(name)
	if c == nil {
		return root.task(name)
	}
	t, parent := root.withLaunched(c), root
	if parentName := name[:strings.LastIndexByte(name, '.')]; parentName != rootName {
		parent = root.task(parentName)
	}
	if parent != nil && parent.Trust == containerizer.InNamespace { // such a parent has only sessions, which are in its namespace
		t.Trust = parent.Trust
	}
	return t
}

// task returns the container with a name if it belongs to one of the root's tasks, or else nil.
func (t *target) task(name string) *target {
	for _, task := range t.tasks() {
		if task.Container == name {
			return t.withTask(task)
		}
	}
	return nil
}

// root returns a container without a parent, or nil.
func (e *Endpoints) root(s *agent.State, name string) *target {
	for box := range sandboxes(s) {
		if box.executor.Container != name {
			continue
		}
		if object, err := box.object(s); err == nil {
			return executorTarget(box.executor, object)
		}
	}
	if c := e.Agent.Launched().Get(name); c != nil {
		return new(target).withLaunched(c)
	}
	return nil
}

func executorTarget(x *agent.Executor, object *auth.Executor) *target {
	object.User = x.Choice.User(object.User) // whoever enters the container gets the image's user, not the framework's
	t := &target{
		Container: auth.Container{Name: x.Container, User: object.User, Trust: x.Choice.Trust, Owner: object.Framework.Principal, Executor: object},
		id:        x.Container, executor: x, ended: x.State == agent.ExecutorTerminated,
	}
	t.resources = resource.Sum(slices.Concat(x.Queued, x.Tasks), func(task **agent.Task) resource.Resources { return (*task).Resources })
	if !x.CommandTask {
		t.resources, _ = t.resources.Add(x.Resources) // the agent has all of them, so they can be added
	}
	return t
}

// available returns what the containers in a root can ask for. They may outlive the tasks of an executor, whose ports and GPUs then
// go to others. So they get only amounts from those, which are the root's limits anyway.
func (t *target) available() resource.Resources {
	if t.executor == nil || t.executor.CommandTask {
		return t.resources
	}
	ofTasks := t.resources.Minus(t.executor.Resources)
	return t.resources.Minus(ofTasks.Filter(func(r resource.Resource) bool { return r.Name != "cpus" && r.Name != "mem" && r.Name != "disk" }))
}

// tasks returns the tasks that have containers of their own in this one.
func (t *target) tasks() []*agent.Task {
	x := cmp.Or(t.executor, &agent.Executor{})
	return slices.DeleteFunc(slices.Concat(x.Queued, x.Tasks, x.Terminated, x.Completed), func(task *agent.Task) bool {
		return task.Container == "" || task.Container == x.Container
	})
}

// withTask returns the container of one of the root's tasks.
func (t *target) withTask(task *agent.Task) *target {
	return &target{
		Container: auth.Container{Name: task.Container, User: task.Choice.User(task.User), Trust: task.Choice.Trust, Owner: t.Owner, Executor: t.Executor},
		id:        task.Container, resources: task.Resources, executor: t.executor,
		ended: !slices.Contains(t.executor.Tasks, task) && !slices.Contains(t.executor.Queued, task),
	}
}

// withLaunched returns a container that a client has launched below the root.
func (t *target) withLaunched(c *adhoc.Container) *target {
	return &target{
		Container: auth.Container{Name: c.Name, User: c.User, Owner: c.Owner, Executor: t.Executor},
		id:        c.ID, resources: c.Resources, executor: t.executor, launched: c, ended: c.End() != nil,
	}
}

// life returns the life of a container. The error is a 404.
func (e *Endpoints) life(t *handle) (*adhoc.Life, error) {
	if t.launched != nil {
		return t.launched.Life, nil
	}
	if l := e.Agent.Launched().LifeOf(t.id); l != nil {
		return l, nil
	}
	return nil, notFound(t.name)
}

// launchedSandbox is like sandbox.resolve for the containers that the executor's own principal has launched in it. directory is
// empty for other paths.
func (e *Endpoints) launchedSandbox(x *agent.Executor, path string) (directory, rest string) {
	name := x.Container
	for range containerizer.MaxDepth {
		below, nested := strings.CutPrefix(path, "containers/")
		if !nested {
			break
		}
		id, below, _ := strings.Cut(below, "/")
		name, path = name+"."+id, below
		if c := e.Agent.Launched().Get(name); c != nil && (c.Owner == x.Principal || c.Owner == "") {
			directory, rest = c.Sandbox, cmp.Or(path, ".")
		}
	}
	return directory, rest
}
