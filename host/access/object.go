package access

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mezzo-cluster/mezzo/host/network"
	"github.com/mezzo-cluster/mezzo/host/runas"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Object is something that a principal wants to see or use. sdk/authorizer documents the fields of each kind. They are
// computed only when a policy needs them, so filtering many objects is cheap. An Object is not safe for concurrent use.
type Object interface {
	authorizer.FieldSource
	Kind() authorizer.Kind
}

// each calls yield for each named field that is present.
func each(o authorizer.FieldSource, names []string, yield func(string, authorizer.Value) bool) {
	for _, name := range names {
		if v := o.Field(name); v.Present() && !yield(name, v) {
			return
		}
	}
}

// Framework is a framework, for policies. If User is empty, policies see root, because that's how its tasks run.
type Framework struct {
	ID, Name, User, Principal string
	Roles                     []string
	// Labels returns the labels, or nil. It is only called if a policy needs them.
	Labels func() *mesos.Labels
	// Whole, if set, supplies all fields except ID and Principal. It is only called if a policy needs one of them.
	Whole func() *Framework
}

func (f *Framework) whole() *Framework {
	if f.Whole != nil {
		return f.Whole()
	}
	return f
}

// FrameworkOf returns the framework that info describes.
func FrameworkOf(info *mesos.FrameworkInfo) *Framework {
	return &Framework{
		ID: info.GetId().GetValue(), Name: info.GetName(), User: info.GetUser(), Principal: info.GetPrincipal(),
		Roles: RolesOf(info), Labels: info.GetLabels,
	}
}

// RolesOf returns the roles of a framework. Without the capability MULTI_ROLE, a framework has one role, by default
// "*".
func RolesOf(info *mesos.FrameworkInfo) []string {
	for _, c := range info.GetCapabilities() {
		if c.GetType() == mesos.FrameworkInfo_Capability_MULTI_ROLE {
			return info.GetRoles()
		}
	}
	if role := info.GetRole(); role != "" { //nolint:staticcheck // what frameworks without MULTI_ROLE have
		return []string{role}
	}
	return []string{resource.DefaultRole}
}

// Kind returns FrameworkKind.
func (*Framework) Kind() authorizer.Kind { return authorizer.FrameworkKind }

// Field implements authorizer.FieldSource.
func (f *Framework) Field(name string) authorizer.Value {
	switch name {
	case "id":
		return text(f.ID)
	case "name":
		return text(f.whole().Name)
	case "user":
		return text(runas.Framework(f.whole().User))
	case "principal":
		return text(f.Principal)
	case "roles":
		return list(f.whole().Roles)
	case "labels":
		if all := f.whole().Labels; all != nil {
			return labels(all())
		}
	}
	return authorizer.Value{}
}

// Each implements authorizer.FieldSource.
func (f *Framework) Each(yield func(string, authorizer.Value) bool) {
	each(f, []string{"id", "name", "user", "principal", "roles", "labels"}, yield)
}

// Task is a task, for policies.
type Task struct {
	ID, Role, State, Agent string
	// AgentUser is the user that all tasks on the agent run as. It is empty if tasks run as their own users.
	AgentUser string
	// AgentAttributes are set for a task that is to be launched.
	AgentAttributes []resource.Attribute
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
	case "name":
		return text(t.info().GetName())
	case "user":
		return text(runas.Task(t.info(), t.Framework.whole().User, t.AgentUser))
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
	case "capabilities":
		return capabilities(t.info())
	case "seccomp_profile":
		return seccompProfile(t.info())
	case "privileges":
		return privileges(t.info())
	case "image":
		return image(t.info())
	case "images":
		return images(t.info())
	case "networks":
		return authorizer.StringsValue(valid(network.Names(t.info())))
	}
	return authorizer.Value{}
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
	var names []string
	for _, r := range slices.Concat(info.GetResources(), info.GetExecutor().GetResources()) {
		names = append(names, r.GetName())
	}
	slices.Sort(names)
	return list(slices.Compact(names))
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
		"id", "name", "user", "role", "state", "agent_id", "executor_id", "labels", "image", "images", "volumes", "volume_options", "volume_roles",
		"host_paths", "networks", "resources", "limits", "capabilities", "seccomp_profile", "privileges", "os", "os_version", "framework",
	}, yield)
}

func (t *Task) info() *mesos.TaskInfo {
	if t.decoded == nil {
		t.decoded = t.Info()
	}
	return t.decoded
}

// Executor is an executor or its sandbox, for policies. The executor of a command task has the task's ID.
type Executor struct {
	ID, Name, User, Agent string
	// Labels are the executor's labels, or nil.
	Labels    *mesos.Labels
	Framework *Framework
}

// Kind returns ExecutorKind.
func (*Executor) Kind() authorizer.Kind { return authorizer.ExecutorKind }

// Field implements authorizer.FieldSource.
func (e *Executor) Field(name string) authorizer.Value {
	switch name {
	case "id":
		return text(e.ID)
	case "name":
		return text(e.Name)
	case "user":
		return text(e.User)
	case "agent_id":
		return text(e.Agent)
	case "labels":
		return labels(e.Labels)
	case "framework":
		return authorizer.FieldsValue(e.Framework)
	}
	return authorizer.Value{}
}

// Each implements authorizer.FieldSource.
func (e *Executor) Each(yield func(string, authorizer.Value) bool) {
	each(e, []string{"id", "name", "user", "agent_id", "labels", "framework"}, yield)
}

// Role is a role, for policies. The fields other than Name are only set when a framework wants to use the role.
type Role struct{ Name, Principal, User, FrameworkName string }

// Kind returns RoleKind.
func (*Role) Kind() authorizer.Kind { return authorizer.RoleKind }

// Field implements authorizer.FieldSource.
func (r *Role) Field(name string) authorizer.Value {
	switch name {
	case "name":
		return text(r.Name)
	case "principal":
		return text(r.Principal)
	case "user":
		return text(r.User)
	case "framework_name":
		return text(r.FrameworkName)
	}
	return authorizer.Value{}
}

// Each implements authorizer.FieldSource.
func (r *Role) Each(yield func(string, authorizer.Value) bool) {
	each(r, []string{"name", "principal", "user", "framework_name"}, yield)
}

// Endpoint is an HTTP endpoint, for policies.
type Endpoint struct{ Path, Method string }

// Kind returns EndpointKind.
func (*Endpoint) Kind() authorizer.Kind { return authorizer.EndpointKind }

// Field implements authorizer.FieldSource.
func (e *Endpoint) Field(name string) authorizer.Value {
	switch name {
	case "path":
		return text(e.Path)
	case "method":
		return text(e.Method)
	}
	return authorizer.Value{}
}

// Each implements authorizer.FieldSource.
func (e *Endpoint) Each(yield func(string, authorizer.Value) bool) {
	each(e, []string{"path", "method"}, yield)
}

// Agent is an agent, for policies. Of an agent that isn't registered, only some fields may be known.
type Agent struct {
	ID, Hostname, Region, Zone string
	Attributes                 []resource.Attribute
}

// Kind returns AgentKind.
func (*Agent) Kind() authorizer.Kind { return authorizer.AgentKind }

// Field implements authorizer.FieldSource.
func (a *Agent) Field(name string) authorizer.Value {
	switch name {
	case "id":
		return text(a.ID)
	case "hostname":
		return text(a.Hostname)
	case "region":
		return text(a.Region)
	case "zone":
		return text(a.Zone)
	case "attributes":
		if len(a.Attributes) > 0 {
			return authorizer.FieldsValue(attributeFields(a.Attributes))
		}
	}
	return authorizer.Value{}
}

// Each implements authorizer.FieldSource.
func (a *Agent) Each(yield func(string, authorizer.Value) bool) {
	each(a, []string{"id", "hostname", "region", "zone", "attributes"}, yield)
}

// attributeFields gives access to attributes by name, as text. If a name appears twice, the first one counts.
type attributeFields []resource.Attribute

// Field returns an attribute's value.
func (all attributeFields) Field(name string) authorizer.Value {
	for _, a := range all {
		if a.Name == name {
			return authorizer.StringValue(strings.ToValidUTF8(a.Value(), "\uFFFD"))
		}
	}
	return authorizer.Value{}
}

// Each calls yield for each attribute.
func (all attributeFields) Each(yield func(string, authorizer.Value) bool) {
	seen := make(map[string]bool, len(all))
	for _, a := range all {
		if !seen[a.Name] && !yield(a.Name, authorizer.StringValue(strings.ToValidUTF8(a.Value(), "\uFFFD"))) {
			return
		}
		seen[a.Name] = true
	}
}

// Cluster is the master or the agent itself, for policies. It has no fields.
type Cluster struct{}

// Kind returns ClusterKind.
func (Cluster) Kind() authorizer.Kind { return authorizer.ClusterKind }

// Field implements authorizer.FieldSource.
func (Cluster) Field(string) authorizer.Value { return authorizer.Value{} }

// Each implements authorizer.FieldSource.
func (Cluster) Each(func(string, authorizer.Value) bool) {}

// text returns a string value, or a missing value if s is empty. Texts from paths and agents may not be valid UTF-8,
// which requests to the authorizer need, so invalid parts are replaced by U+FFFD.
func text(s string) authorizer.Value {
	if !utf8.ValidString(s) { // much faster than ToValidUTF8
		s = strings.ToValidUTF8(s, "\uFFFD")
	}
	return authorizer.OptionalString(s)
}

// valid returns the texts with invalid UTF-8 replaced by U+FFFD.
func valid(texts []string) []string {
	if !slices.ContainsFunc(texts, func(s string) bool { return !utf8.ValidString(s) }) {
		return texts
	}
	out := make([]string, len(texts))
	for i, s := range texts {
		out[i] = strings.ToValidUTF8(s, "\uFFFD")
	}
	return out
}

// labelFields gives access to labels by key. If a key appears twice, the last one counts.
type labelFields []*mesos.Label

func labels(l *mesos.Labels) authorizer.Value {
	if len(l.GetLabels()) == 0 {
		return authorizer.Value{}
	}
	all := l.GetLabels()
	if slices.ContainsFunc(all, func(x *mesos.Label) bool { return !utf8.ValidString(x.GetKey()) || !utf8.ValidString(x.GetValue()) }) {
		all = make([]*mesos.Label, len(all))
		for i, x := range l.GetLabels() {
			kv := valid([]string{x.GetKey(), x.GetValue()})
			all[i] = &mesos.Label{Key: &kv[0], Value: &kv[1]}
		}
	}
	return authorizer.FieldsValue(labelFields(all))
}

// Field returns a label's value, which can be empty.
func (l labelFields) Field(name string) authorizer.Value {
	for i := len(l) - 1; i >= 0; i-- {
		if l[i].GetKey() == name {
			return authorizer.StringValue(l[i].GetValue())
		}
	}
	return authorizer.Value{}
}

// Each calls yield for each label.
func (l labelFields) Each(yield func(string, authorizer.Value) bool) {
	last := make(map[string]int, len(l)) // a task can have a million labels
	for i, one := range l {
		last[one.GetKey()] = i
	}
	for i, one := range l {
		if last[one.GetKey()] == i && !yield(one.GetKey(), authorizer.StringValue(one.GetValue())) {
			return
		}
	}
}
