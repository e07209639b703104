package master

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// checkTask validates a task of a LAUNCH. The messages and their order are Mesos's.
func (x *acceptance) checkTask(op *mesos.Offer_Operation, info *mesos.TaskInfo) (*launching, error) {
	if op.GetId() != nil {
		return nil, mesosErrorf("Operation id cannot be set on LAUNCH: task statuses report its outcome")
	}
	if err := x.checkAnyTask(info, false); err != nil {
		return nil, err
	}
	switch {
	case (info.GetCommand() == nil) == (info.GetExecutor() == nil):
		return nil, mesosErrorf("Task should have at least one (but not both) of CommandInfo or ExecutorInfo present")
	case info.GetExecutor().GetType() == mesos.ExecutorInfo_DEFAULT:
		return nil, errors.New("'ExecutorInfo.type' must be 'CUSTOM'")
	case !sharesCgroups(info):
		return nil, mesosErrorf("Only tasks in a task group may have 'share_cgroups' set to 'false'")
	}
	x.m.weigh(x.agent, conversion.Parts(info.GetResources())+conversion.Parts(info.GetExecutor().GetResources()))
	need, err := x.needOf(info)
	if err != nil {
		return nil, err
	}
	l, all := &launching{}, need
	if info.GetExecutor() != nil {
		if l.executor, all, err = x.checkExecutor(info.GetExecutor(), need); err != nil {
			return nil, err
		}
	}
	if !x.left.Covers(all) {
		return nil, mesosErrorf("Total resources %s required by task and its executor is more than available %s", all, x.left)
	}
	if err := x.borrowIfNeeded(l, info.GetExecutor(), all, info); err != nil {
		return nil, err
	}
	l.add(x, info, need)
	return l, nil
}

// checkAnyTask checks what is the same for tasks in a group and others.
func (x *acceptance) checkAnyTask(info *mesos.TaskInfo, grouped bool) error {
	const perByte = 32 // a few bytes can hold a volume or a limit, which takes far longer to check than to copy
	x.m.budget.Weigh(perByte * proto.Size(info))
	id := info.GetTaskId().GetValue()
	if err := validateID(id); err != nil {
		return err
	}
	if err := x.checkUnique(id); err != nil {
		return err
	}
	if agent := info.GetAgentId().GetValue(); agent != x.agent.ID {
		return mesosErrorf("Task uses invalid agent %s while agent %s is expected", agent, x.agent.ID)
	}
	if err := cmp.Or(checkTaskParts(info), x.checkUser(info), checkUnmarked(info)); err != nil {
		return err
	}
	return x.checkLimits(info, grouped)
}

// maxUser limits the name of a task's or an executor's user, in bytes. The agent keeps a copy for each of them, and a name that
// comes from the framework isn't part of what they are charged for.
const maxUser = 256

func (x *acceptance) checkUser(info *mesos.TaskInfo) error {
	user := runas.Task(info, x.f.User, x.agent.TaskUser)
	switch {
	case len(user) > maxUser:
		return mesosErrorf("The name of the user that runs a task or an executor has more than %d bytes", maxUser)
	case x.trusts(info) != 0:
		return runas.CheckLabel(info)
	case x.m.cfg.NoRootSubmissions && user == runas.Root:
		return mesosErrorf("User 'root' is not allowed to run tasks without '--root_submissions' set")
	}
	return fmt.Errorf("the task may not run as %q on the machine, and agent %s can't give it a user namespace: name another user, or use "+
		`an up-to-date agent with launcher = "linux"`, user, x.agent.ID)
}

// trusts returns the ways to run a task that the authorizer, the master's settings and the agent all allow.
func (x *acceptance) trusts(info *mesos.TaskInfo) runas.Trusts {
	s := cmp.Or(x.trusted[info], runas.OnlyAsUser)
	if !x.agent.imageUsers {
		s &= runas.OnlyAsUser
	}
	if x.m.cfg.NoRootSubmissions {
		s = s.Without(containerizer.AsRoot, info)
		if runas.Task(info, x.f.User, x.agent.TaskUser) == runas.Root {
			s = s.Without(containerizer.AsUser, info)
		}
	}
	return s
}

// needOf returns a task's resources. It must have some.
func (x *acceptance) needOf(info *mesos.TaskInfo) (resource.Resources, error) {
	need, err := x.resourcesOf(info.GetResources())
	if err == nil && need.IsEmpty() {
		err = mesosErrorf("Task uses no resources")
	}
	return need, err
}

func sharesCgroups(info *mesos.TaskInfo) bool {
	return info.GetContainer().GetLinuxInfo().GetShareCgroups()
}

// checkUnique returns an error if the framework has another task with that id that hasn't completed.
func (x *acceptance) checkUnique(id string) error {
	key := taskKey(x.f.ID, id)
	if t := x.m.tasks.get(key); t != nil && !t.yieldsTo(x.agent.ID) {
		return mesosErrorf("Task has duplicate ID: %s", id)
	}
	if t := x.m.unreachableTasks.get(key); t != nil && !t.yieldsTo(x.agent.ID) {
		return mesosErrorf("Task reuses the ID of an unreachable task: %s", id)
	}
	// The agent would ignore the launch. At its next registration, the master would take the old task for the new one.
	if o := x.m.orphans[x.agent.ID]; o != nil {
		if _, found := o.tasks[taskRef{x.f.ID, id}]; found {
			return mesosErrorf("Task reuses the ID of a task that is still on this agent: %s", id)
		}
	}
	return nil
}

// resourcesOf returns a task's resources, allocated to the offer's role. It ignores scalars of 0, which some clients
// send.
func (x *acceptance) resourcesOf(in []*mesos.Resource) (resource.Resources, error) {
	var none resource.Resources
	if conversion.Parts(in) > conversion.MaxParts {
		return none, mesosErrorf("Task uses too many resources, ranges or labels")
	}
	in = slices.DeleteFunc(slices.Clone(in), func(r *mesos.Resource) bool {
		return r.GetType() == mesos.Value_SCALAR && r.GetScalar() != nil && r.GetScalar().GetValue() == 0
	})
	out, err := wire.FromMesos(in)
	if err != nil {
		return none, err
	}
	for r := range out.All() {
		if r.Role != "" && r.Role != x.role {
			return none, mesosErrorf("Resources must be allocated to the role '%s' of the offer, not to '%s'", x.role, r.Role)
		}
	}
	return out.Allocate(x.role), cmp.Or(conversion.CheckUse(out), checkRevocable(none, out))
}

// checkTaskParts checks the fields that can be judged on their own.
func checkTaskParts(info *mesos.TaskInfo) error {
	if g := info.GetKillPolicy().GetGracePeriod(); g.GetNanoseconds() < 0 {
		return mesosErrorf("Task's 'kill_policy.grace_period' must be non-negative")
	}
	if info.GetMaxCompletionTime().GetNanoseconds() < 0 {
		return mesosErrorf("Task's 'max_completion_time' must be non-negative")
	}
	if info.GetCheck() != nil {
		if err := checkCheck(info.GetCheck()); err != nil {
			return mesosErrorf("Task uses invalid check: %w", err)
		}
	}
	if info.GetHealthCheck() != nil {
		if err := checkHealthCheck(info.GetHealthCheck()); err != nil {
			return mesosErrorf("Task uses invalid health check: %w", err)
		}
	}
	if info.GetCommand() != nil {
		if err := checkCommand(info.GetCommand()); err != nil {
			return mesosErrorf("Task's 'CommandInfo' is invalid: %w", err)
		}
	}
	if info.GetContainer() != nil {
		if err := checkContainer(info.GetContainer()); err != nil {
			return mesosErrorf("Task's 'ContainerInfo' is invalid: %w", err)
		}
	}
	return nil
}

// checkLimits checks a task's resource limits. Only cpus and mem can have one, and it can't be less than the request.
func (x *acceptance) checkLimits(info *mesos.TaskInfo, grouped bool) error {
	if len(info.GetLimits()) == 0 {
		return nil
	}
	if !slices.Contains(x.agent.Capabilities, mesos.AgentInfo_Capability_TASK_RESOURCE_LIMITS) {
		return mesosErrorf("Agent %s does not support resource limits", x.agent.ID)
	}
	if grouped && sharesCgroups(info) {
		return mesosErrorf("Resource limits may only be set for tasks within a task group when 'share_cgroups' is false")
	}
	for _, name := range slices.Sorted(maps.Keys(info.GetLimits())) {
		limit := info.GetLimits()[name].GetValue()
		request, asked := requestOf(info, name)
		switch {
		case name != "cpus" && name != "mem":
			return mesosErrorf("Resource limits are only supported for 'cpus' and 'mem', not for '%s'", name)
		case math.IsNaN(limit):
			return mesosErrorf("The limit of '%s' is not a number", name)
		case !asked:
			return mesosErrorf("When the limit of '%s' is set, so must be a request", name)
		case limit < request:
			return mesosErrorf("The limit of '%s', %v, is less than the request, %v", name, limit, request)
		}
	}
	return nil
}

// requestOf returns how much of a scalar resource a task requests, and whether it requests any.
func requestOf(info *mesos.TaskInfo, name string) (sum float64, asked bool) {
	for _, r := range info.GetResources() {
		if r.GetName() == name {
			sum, asked = sum+r.GetScalar().GetValue(), true
		}
	}
	return sum, asked
}
