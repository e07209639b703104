package agentapi

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/adhoc"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/container/docker"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	v1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// Limits on the description of a container, in bytes. Its resources stay in memory until it's removed.
const (
	maxLaunch          = 128 << 10
	maxLaunchResources = 4 << 10
)

// maxLaunchParts limits its variables, URIs and other items of lists, which take much more memory once decoded.
const maxLaunchParts = 1200

// launching is a container that a client wants to launch.
type launching struct {
	adhoc.Launch
	// info describes it as a task, so that it's checked, converted and authorized like one.
	info *mesos.TaskInfo
}

// launchContainer answers LAUNCH_CONTAINER and LAUNCH_NESTED_CONTAINER.
func (e *Endpoints) launchContainer(w http.ResponseWriter, r *http.Request, who auth.Principal, call *v1.Call, _ endpoint.Media) error {
	asked := call.GetLaunchContainer()
	if old := call.GetLaunchNestedContainer(); call.GetType() == v1.Call_LAUNCH_NESTED_CONTAINER { //nolint:staticcheck // clients use it
		asked = &v1.Call_LaunchContainer{ContainerId: old.GetContainerId(), Command: old.GetCommand(), Container: old.GetContainer()}
	}
	_, err := e.launch(r, who, call, asked)
	if errors.Is(err, adhoc.ErrExists) {
		endpoint.Empty(w, http.StatusAccepted)
		return nil
	}
	return err
}

// launch launches a container. The error is adhoc.ErrExists, or one for the client.
func (e *Endpoints) launch(r *http.Request, who auth.Principal, call *v1.Call, asked *v1.Call_LaunchContainer) (*adhoc.Container, error) {
	l, err := readLaunch(call, asked)
	if err != nil {
		return nil, err
	}
	l.Spec.Stdin = l.Spec.Debug && r.URL.Query().Get("input") != "false"
	switch lacking, err := e.permitLaunch(r, who, call, l); {
	case err != nil:
		return nil, err
	case e.Agent.Launched().RemoveUnstarted(l.Name) != nil: // the error may name another tenant's files
		return nil, endpoint.Unavailable(auth.RetryAfter, "An earlier container %s has failed, and could not be removed", l.Name)
	case e.Agent.Launched().Get(l.Name) != nil:
		return nil, adhoc.ErrExists
	case lacking != "" && !l.Spec.Debug: // somebody may need a shell to make room
		return nil, endpoint.Unavailable(auth.RetryAfter, "The agent refuses new containers: %s", lacking)
	}
	if !l.Spec.Debug { // a session ends with its call, which the gate counts
		const free, copies = 8 << 10, 3
		l.Size = copies * max(proto.Size(asked)-free, 0)
	}
	admit.From(r.Context()).Pause() // the launch has its own queues, and may download for minutes
	c, err := e.Agent.Launched().Launch(r.Context(), l.Launch)
	switch {
	case err == nil, errors.Is(err, adhoc.ErrExists):
		return c, err
	case r.Context().Err() != nil:
		return nil, interrupted()
	case errors.Is(err, adhoc.ErrTooMany), errors.Is(err, containerizer.ErrTooMany), errors.Is(err, containerizer.ErrNoMemory):
		return nil, endpoint.Errorf(http.StatusTooManyRequests, "Too many containers: %v", err)
	}
	return nil, endpoint.BadRequest("%v", err)
}

// permitLaunch finds a container's parent, and returns an error unless the caller may launch the container. The error is adhoc.ErrExists if
// a task or an executor already has that name. lacking is the agent's State.Lacking.
func (e *Endpoints) permitLaunch(r *http.Request, who auth.Principal, call *v1.Call, l *launching) (lacking string, err error) {
	s, err := e.currentState()
	if err != nil {
		return "", err
	}
	parent, err := e.place(s, l, who)
	if err != nil {
		return "", err
	}
	q := l.question(s, parent)
	q.container.TemplateUpdate = l.updatesTemplate(who, parent)
	if err := e.permit(r, who, call.GetType().String(), q); err != nil {
		return "", err
	}
	if parent != nil && parent.Trust == containerizer.InNamespace && !l.Spec.Debug {
		return "", endpoint.BadRequest("Container %s has a user namespace, so only sessions can be launched in it", parent.Name)
	}
	if t := e.lookUp(s, l.Name); t != nil && t.launched == nil {
		return "", adhoc.ErrExists
	}
	return s.Lacking, nil
}

// readLaunch checks what can be judged by the call alone.
func readLaunch(call *v1.Call, asked *v1.Call_LaunchContainer) (*launching, error) {
	field := strings.ToLower(call.GetType().String())
	name, err := nameOf(call, field, asked.GetContainerId())
	if err != nil {
		return nil, err
	}
	if proto.Size(asked) > maxLaunch || proto.Size(&mesos.TaskInfo{Resources: asked.GetResources()}) > maxLaunchResources {
		return nil, endpoint.Invalid(call, "'%s' can have %d bytes, and its resources %d", field, maxLaunch, maxLaunchResources)
	}
	encoded, err := proto.Marshal(asked)
	if err = cmp.Or(err, protofield.Limit(maxLaunchParts, encoded, asked.ProtoReflect().Descriptor())); err != nil {
		return nil, endpoint.Invalid(call, "'%s' is too large: %v", field, err)
	}
	docker.BindPaths(asked.GetContainer())
	l := &launching{Launch: adhoc.Launch{Name: name}, info: &mesos.TaskInfo{
		Command:   cmp.Or(asked.GetCommand(), &mesos.CommandInfo{Shell: new(false)}),
		Container: asked.GetContainer(), Resources: asked.GetResources(), Limits: asked.GetLimits(),
	}}
	if err = master.CheckTaskParts(l.info); err == nil {
		l.Spec, err = agent.SpecOf(l.info, asked.GetContainerId().GetParent() != nil)
	}
	if err != nil {
		return nil, endpoint.Invalid(call, "'%s' is invalid: %v", field, err)
	}
	l.Spec.Debug = call.GetType() == v1.Call_LAUNCH_NESTED_CONTAINER_SESSION
	if l.Spec.Debug && (!onlyTerminal(asked.GetContainer()) || len(l.Spec.URIs) > 0) {
		return nil, endpoint.Invalid(call, "A session runs in its parent as that is: it can't have URIs, and its container can only have 'tty_info'")
	}
	return l, nil
}

// onlyTerminal reports whether a container asks for nothing but a terminal.
func onlyTerminal(c *mesos.ContainerInfo) bool {
	if c == nil {
		return true
	}
	rest := proto.CloneOf(c)
	rest.Type, rest.TtyInfo, rest.Mesos = nil, nil, nil
	return proto.Size(rest)+proto.Size(c.GetMesos()) == 0
}

// place returns the container's parent, or nil for a standalone one. It adds what the container inherits.
func (e *Endpoints) place(s *agent.State, l *launching, who auth.Principal) (parent *target, _ error) {
	l.Owner, l.User, l.Private = who.Name, runas.Root, who.Executor == ""
	l.Spec.Agent, l.Spec.Principal = s.AgentID, who.Name
	if dot := strings.LastIndexByte(l.Name, '.'); dot >= 0 {
		parent = e.lookUp(s, l.Name[:dot])
		root := e.root(s, l.Name[:strings.IndexByte(l.Name, '.')])
		if root == nil || parent == nil || parent.ended {
			return nil, endpoint.BadRequest("Parent container %s does not exist", l.Name[:dot])
		}
		if l.Spec.Debug {
			l.Spec.Trust = parent.Trust
		}
		l.User, l.Spec.Parent, l.Available = parent.User, parent.id, root.available().Unallocate()
		if x := root.executor; x != nil {
			l.Spec.Framework, l.Spec.Executor, l.Spec.Role, l.Spec.Principal = x.Framework, x.ID, x.Role, root.Owner
		}
		// Through /proc, the owner's tasks could read the variables and volumes that somebody else gives the container.
		l.Spec.Apart = l.Private && who.Name != "" && who.Name != root.Owner
	}
	l.User = cmp.Or(s.TaskUser, l.info.GetCommand().GetUser(), l.User)
	// Policies see root where an image has chosen the user, so a session that names root isn't always one as its parent's user.
	named := l.Spec.Trust != containerizer.AsUser && runas.Named(l.info) != ""
	if s.TaskUser == "" && (!l.Spec.Debug || l.User != parent.User || named) {
		l.Spec.User = l.User
	}
	return parent, nil
}

// commandLine returns a command without its environment. A shell's script is as it was given; other words are quoted where necessary.
func commandLine(c *mesos.CommandInfo) string {
	if c.GetShell() {
		return c.GetValue()
	}
	words := slices.Clone(c.GetArguments())
	if c.GetValue() != "" { // it's the program, and the first argument is only its name
		words = append([]string{c.GetValue()}, words[min(1, len(words)):]...)
	}
	if c.GetValue() == jobproto.ReplaceFiles { // the files are secret volumes
		for n := 3; n < len(words); n += 2 {
			words[n] = "(content)"
		}
	}
	return audit.Words(words)
}

// updatesTemplate reports whether the launch is a session in which the job scheduler replaces files in one of its own tasks.
func (l *launching) updatesTemplate(who auth.Principal, parent *target) bool {
	command := l.info.GetCommand()
	replaces := l.Spec.Debug && !command.GetShell() && command.GetValue() == jobproto.ReplaceFiles
	return replaces && parent != nil && who.Name == parent.Owner && who.Claims[team.SchedulerClaim] == "true"
}

// question returns what has to be allowed for the launch. Its owner is the parent's: that's whose container the caller enters.
func (l *launching) question(s *agent.State, parent *target) question {
	trust := containerizer.AsUser
	if parent != nil && parent.Trust == containerizer.InNamespace && l.Spec.Debug {
		trust = parent.Trust
	}
	q := question{
		nested: authorizer.LaunchNestedContainer, standalone: authorizer.LaunchStandaloneContainer,
		command:     commandLine(l.info.GetCommand()),
		becomesRoot: l.User == runas.Root && trust != containerizer.InNamespace && (parent == nil || parent.User != runas.Root),
		container:   &auth.Container{Name: l.Name, User: l.User, Trust: trust, Owner: l.Owner},
	}
	task := &auth.Task{
		ID: l.Name, Role: l.Spec.Role, Agent: s.AgentID, AgentUser: l.User, Trust: trust, Info: func() *mesos.TaskInfo { return l.info },
		Framework: &auth.Framework{Principal: l.Owner, User: l.User},
	}
	task.AgentAttributes, _ = wire.AttributesFromMesos(s.Info.GetAttributes()) // the agent has started with them
	if parent == nil {
		q.task = task
		return q
	}
	q.container.Owner, q.container.Executor, q.private = parent.Owner, parent.Executor, parent.private()
	q.executorUser = parent.executorUser()
	if parent.Executor != nil {
		task.Framework = parent.Executor.Framework
	}
	if l.Spec.Debug {
		q.nested = authorizer.LaunchNestedContainerSession
	}
	// Only a session is confined as its parent is. Another container that asks for nothing has neither the parent's image nor its
	// seccomp profile. A session that refers to secrets gets more than its parent has, perhaps from a role that its framework has lost.
	refers := slices.ContainsFunc(l.Spec.Command.Environment, func(v containerizer.Variable) bool { return v.Reference != nil })
	if !l.Spec.Debug || l.User != parent.User || refers {
		q.task = auth.NestedTask{Task: task}
	}
	return q
}
