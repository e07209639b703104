package auth

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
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

// Executor is an executor or its sandbox, for policies. The executor of a command task has the task's ID.
type Executor struct {
	ID, Name, User, Agent string
	// Labels are the executor's labels, or nil.
	Labels    *mesos.Labels
	Framework *Framework
	// Output is "stdout" or "stderr" if the request reads only that output of one of the executor's tasks.
	Output string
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
	case "output":
		return text(e.Output)
	case "labels":
		return labels(e.Labels)
	case "framework":
		return authorizer.FieldsValue(e.Framework)
	}
	return authorizer.Value{}
}

// Each implements authorizer.FieldSource.
func (e *Executor) Each(yield func(string, authorizer.Value) bool) {
	each(e, []string{"id", "name", "user", "agent_id", "output", "labels", "framework"}, yield)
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
