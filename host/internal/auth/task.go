package auth

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/host/internal/task/taskinfo"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Task is a task, for policies.
type Task struct {
	ID, Role, State, Agent string
	// AgentUser is the user that all tasks on the agent run as. It is empty if tasks run as their own users.
	AgentUser string
	// Trust is the way to run the task that a launch asks about.
	Trust containerizer.Trust
	// AgentAttributes are set only when a launch is authorized.
	AgentAttributes []resource.Attribute
	// Group is what the task's group requests in all. It's set only when the launch of a group is authorized.
	Group taskinfo.Amounts
	// Info returns the task's description. It is called at most once, and only if a policy needs it.
	Info      func() *mesos.TaskInfo
	Framework *Framework

	decoded *mesos.TaskInfo
}

// Kind returns TaskKind.
func (*Task) Kind() authorizer.Kind { return authorizer.TaskKind }

// Field implements authorizer.FieldSource.
func (t *Task) Field(name string) authorizer.Value {
	switch name {
	case "id":
		return text(t.ID)
	case "role":
		return text(t.Role)
	case "state":
		return text(t.State)
	case "agent_id":
		return text(t.Agent)
	case "os", "os_version":
		return attributeFields(t.AgentAttributes).Field(name)
	case "framework":
		return authorizer.FieldsValue(t.Framework)
	case "user", "user_scope":
		return t.user(name)
	}
	return t.requested(name)
}

// requested returns a field that comes from the task's description.
func (t *Task) requested(name string) authorizer.Value {
	switch name {
	case "name":
		return text(t.info().GetName())
	case "executor_id":
		return text(t.info().GetExecutor().GetExecutorId().GetValue())
	case "labels":
		return labels(t.info().GetLabels())
	case "volumes":
		return volumes(t.info())
	case "volume_options":
		return volumeOptions(t.info())
	case "volume_roles":
		return volumeRoles(t.info())
	case "host_paths":
		return hostPaths(t.info())
	case "resources":
		return resources(t.info())
	case "limits":
		return limits(t.info())
	case "amounts":
		return amounts(taskinfo.AmountsOf(t.info().GetExecutor(), t.info()))
	case "limit_amounts":
		return amounts(taskinfo.LimitsOf(t.info()))
	case "group_amounts":
		return amounts(t.Group)
	case "capabilities":
		return capabilities(t.info(), t.Trust)
	case "rlimits":
		return rlimits(t.info())
	case "seccomp_profile":
		return seccompProfile(t.info())
	case "privileges":
		return privileges(t.info())
	case "image":
		return image(t.info())
	case "images":
		return images(t.info())
	case "low_ports":
		return lowPorts(t.info())
	case "network_labels":
		return networkLabels(t.info())
	case "networks":
		return authorizer.StringsValue(valid(taskinfo.NetworkNames(t.info())))
	}
	return authorizer.Value{}
}

// user returns the field user or user_scope.
func (t *Task) user(field string) authorizer.Value {
	switch {
	case field == "user" && t.Trust == containerizer.AsRoot:
		return text(runas.Root)
	case field == "user" && t.Trust == containerizer.InNamespace:
		return text(cmp.Or(t.AgentUser, runas.Named(t.info()), runas.Root))
	case field == "user":
		return text(runas.Task(t.info(), t.Framework.whole().User, t.AgentUser))
	case t.State != "": // masters don't know which way an agent has chosen
		return authorizer.Value{}
	}
	return userScope(t.Trust)
}

func userScope(t containerizer.Trust) authorizer.Value {
	if t == containerizer.InNamespace {
		return text("container")
	}
	return text("machine")
}

// images returns the names of all images that a task mentions, wherever an agent might look for one.
func images(info *mesos.TaskInfo) authorizer.Value {
	var names []string
	add := func(i *mesos.Image, more ...string) {
		for _, name := range append(more, i.GetDocker().GetName(), i.GetAppc().GetName()) {
			if name != "" {
				names = append(names, name)
			}
		}
	}
	for _, c := range []*mesos.ContainerInfo{info.GetContainer(), info.GetExecutor().GetContainer()} {
		add(c.GetMesos().GetImage(), c.GetDocker().GetImage())
		for _, v := range c.GetVolumes() {
			add(v.GetImage())
		}
	}
	slices.Sort(names)
	return list(slices.Compact(names))
}

// lowPorts returns the machine's ports below 1024 that a task and its executor have.
func lowPorts(info *mesos.TaskInfo) authorizer.Value {
	var all []string
	for _, r := range slices.Concat(info.GetResources(), info.GetExecutor().GetResources()) {
		for _, span := range r.GetRanges().GetRange() {
			for n := span.GetBegin(); r.GetName() == "ports" && n <= min(span.GetEnd(), 1023) && len(all) < 1024; n++ {
				all = append(all, strconv.FormatUint(n, 10))
			}
		}
	}
	return list(all)
}

// networkLabels returns what a task and its executor pass to the plugins of their networks, as KEY=VALUE.
func networkLabels(info *mesos.TaskInfo) authorizer.Value {
	var all []string
	for _, n := range slices.Concat(info.GetContainer().GetNetworkInfos(), info.GetExecutor().GetContainer().GetNetworkInfos()) {
		for _, l := range n.GetLabels().GetLabels() {
			all = append(all, l.GetKey()+"="+l.GetValue())
		}
	}
	return list(all)
}

// volumes returns a task's external volumes as DRIVER/NAME.
func volumes(info *mesos.TaskInfo) authorizer.Value {
	var names []string
	for _, v := range info.GetContainer().GetVolumes() {
		if d := v.GetSource().GetDockerVolume(); d != nil {
			names = append(names, d.GetDriver()+"/"+d.GetName())
		}
		if c := v.GetSource().GetCsiVolume(); c != nil {
			names = append(names, c.GetPluginName()+"/"+c.GetStaticProvisioning().GetVolumeId())
		}
	}
	return list(names)
}

// volumeOptions returns what a task passes to volume drivers, as KEY=VALUE. Some drivers take options from secrets, too. Secret values must not
// reach a policy or its log, so only the secrets' names are listed.
func volumeOptions(info *mesos.TaskInfo) authorizer.Value {
	var options []string
	for _, v := range info.GetContainer().GetVolumes() {
		for _, p := range v.GetSource().GetDockerVolume().GetDriverOptions().GetParameter() {
			options = append(options, p.GetKey()+"="+p.GetValue())
		}
		csi := v.GetSource().GetCsiVolume().GetStaticProvisioning()
		for key, value := range csi.GetVolumeContext() {
			options = append(options, key+"="+value)
		}
		for name := range csi.GetNodeStageSecrets() {
			options = append(options, "node_stage_secrets="+name)
		}
		for name := range csi.GetNodePublishSecrets() {
			options = append(options, "node_publish_secrets="+name)
		}
		how := csi.GetVolumeCapability().GetMount()
		for _, flag := range how.GetMountFlags() {
			options = append(options, "mount_flags="+flag)
		}
		if how.GetFsType() != "" {
			options = append(options, "fs_type="+how.GetFsType())
		}
	}
	return list(options)
}

// volumeRoles returns the roles that the persistent volumes of a task and its executor are reserved for. These can be above the task's role.
func volumeRoles(info *mesos.TaskInfo) authorizer.Value {
	var roles []string
	for _, r := range slices.Concat(info.GetResources(), info.GetExecutor().GetResources()) {
		if r.GetDisk().GetPersistence() == nil {
			continue
		}
		role := r.GetRole() //nolint:staticcheck // older frameworks use it
		if all := r.GetReservations(); len(all) > 0 {
			role = all[len(all)-1].GetRole()
		}
		roles = append(roles, role)
	}
	slices.Sort(roles)
	return list(slices.Compact(roles))
}

// resources returns the names of the resources that a task and its executor use.
func resources(info *mesos.TaskInfo) authorizer.Value {
	return list(slices.Sorted(maps.Keys(taskinfo.AmountsOf(info.GetExecutor(), info))))
}

// amounts returns an object of numbers, or nothing if it's empty.
func amounts(all taskinfo.Amounts) authorizer.Value {
	if len(all) == 0 {
		return authorizer.Value{}
	}
	fields := make(map[string]any, len(all))
	for name, n := range all {
		fields[name] = n
	}
	return authorizer.ValueOf(fields)
}

// limits returns the names of the resources whose limit is above the task's request. Only cpus and mem can have a limit.
func limits(info *mesos.TaskInfo) authorizer.Value {
	var names []string
	for _, name := range []string{"cpus", "mem"} {
		limit := info.GetLimits()[name]
		if limit == nil {
			continue
		}
		var request resource.Scalar
		for _, r := range info.GetResources() {
			if r.GetName() == name {
				// The task gets each part rounded, which can add up to much less than their sum. Masters and agents refuse invalid parts.
				part, _ := resource.ParseScalar(r.GetScalar().GetValue())
				request, _ = request.Add(part)
			}
		}
		if most, err := resource.ParseScalar(limit.GetValue()); err != nil || most > request {
			names = append(names, name)
		}
	}
	return list(names)
}

// Each implements authorizer.FieldSource.
func (t *Task) Each(yield func(string, authorizer.Value) bool) {
	each(t, []string{
		"id", "name", "user", "user_scope", "role", "state", "agent_id", "executor_id", "labels", "image", "images", "volumes", "volume_options", "volume_roles",
		"host_paths", "networks", "resources", "limits", "capabilities", "seccomp_profile", "privileges", "os", "os_version", "framework",
		"amounts", "limit_amounts", "group_amounts", "rlimits", "network_labels", "low_ports",
	}, yield)
}

func (t *Task) info() *mesos.TaskInfo {
	if t.decoded == nil {
		t.decoded = t.Info()
	}
	return t.decoded
}
