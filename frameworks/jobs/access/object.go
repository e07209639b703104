package access

import (
	"maps"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// object is the object of an authorization decision. sdk/authorizer documents its fields.
type object interface {
	authorizer.FieldSource
	// standing returns the caller's roles in the object's team.
	standing() Standing
}

func fieldsOf(o object) map[string]any {
	fields, _ := authorizer.FieldsValue(o).Any().(map[string]any)
	return fields
}

// plainObject is an object with a small, fixed set of fields.
type plainObject struct {
	authorizer.FieldSource

	of Standing
}

func (o plainObject) standing() Standing { return o.of }

// groupType is the type of a Marathon app group. Policies see a group as a job whose name ends with a slash.
const groupType = "group"

// named returns the authorization object for the named secret. An empty name stands for all of the team's secrets or jobs.
func (t *Team) named(name string) object { return t.plain(map[string]any{"name": name}) }

// unstored returns the authorization object for an operation on a group, or on a job that doesn't exist.
func (t *Team) unstored(operation, name string) object {
	fields := map[string]any{"name": name, "operation": operation}
	if strings.HasSuffix(name, "/") {
		fields["type"] = groupType
	}
	return t.plain(fields)
}

func (t *Team) plain(fields map[string]any) object {
	fields["team"], fields["membership"] = t.team.Name, t.standing.Membership
	return plainObject{authorizer.FieldsOf(present(fields)), t.standing}
}

// jobObject is the object for a job. Most filters need only the name, so the other fields are computed on demand.
type jobObject struct {
	team    *Team
	version *job.Version
	count   int
	// operation says which kind of change this is, because several kinds, such as run and restart, share one action.
	operation string
	// upload is folderUpload or imageUpload if the request sends something for the job.
	upload string

	tasks map[string]any // from describeTasks
}

// stored returns the object for a job in its current state.
func (t *Team) stored(j *job.Job) *jobObject {
	o := t.proposed(j.Current())
	if s := j.Spec(); s.Autoscale != nil || s.Type == job.System {
		o.count = j.Wanted
	}
	return o
}

// proposed returns the object for a job as it would be if v were deployed.
func (t *Team) proposed(v *job.Version) *jobObject {
	o := &jobObject{team: t, version: v}
	if v.Spec.Count != nil {
		o.count = *v.Spec.Count
	}
	return o
}

func (o *jobObject) standing() Standing { return o.team.standing }

var jobFields = []string{
	"team", "name", "membership", "operation", "type", "dispatch_of", "labels", "count", "users", "commands", "secrets", "audiences", "task",
	"routes", "route_hosts", "route_ports", "exposed_to", "front_door", "dispatches", "preview_by",
	"one_off", "one_off_of", "shares_with", "upload", "image_senders", "workspace_idle",
}

// Field implements authorizer.FieldSource.
func (o *jobObject) Field(name string) authorizer.Value {
	s := &o.version.Spec
	switch name {
	case "team":
		return authorizer.OptionalString(o.team.team.Name)
	case "name":
		return authorizer.OptionalString(s.Name)
	case "membership":
		return authorizer.OptionalString(o.team.standing.Membership)
	case "operation":
		return authorizer.OptionalString(o.operation)
	case "type":
		return authorizer.OptionalString(string(s.Type))
	case "dispatch_of":
		return authorizer.OptionalString(s.DispatchOf)
	case "preview_by":
		return authorizer.OptionalString(s.PreviewBy)
	case "one_off", "one_off_of", "shares_with", "upload", "image_senders", "workspace_idle":
		return optional(o.derived(name))
	case "dispatches":
		return optional(s.Task.Dispatches)
	case "count":
		return authorizer.NumberValue(float64(o.count))
	case "labels":
		return optional(s.Task.Labels)
	case "commands":
		return optional(commandsOf(*s, o.team.team.Domain))
	case "secrets":
		names := secretsOf(&s.Task)
		for _, r := range s.Routes {
			names = append(names, r.PasswordSecret)
		}
		return optional(distinct(names))
	case "users", "audiences", "task":
		if o.tasks == nil {
			o.tasks = describeTasks(o.team.team.Preview(o.version))
			addBackupImages(o.tasks, &s.Task)
		}
		return optional(o.tasks[name])
	}
	return networkField(s, name)
}

// Each implements authorizer.FieldSource.
func (o *jobObject) Each(yield func(string, authorizer.Value) bool) {
	for _, name := range jobFields {
		if v := o.Field(name); v.Present() && !yield(name, v) {
			return
		}
	}
}

// commandsOf returns every command that a job's task runs, including those of its checks and containers. Variables in
// the arguments are expanded as they would be for instance 0. The domain argument is the team's DNS domain.
func commandsOf(s job.Spec, domain string) []string {
	t := s.Task
	args := job.FillReferences(t.Args, s.MemberVariables(0, domain))
	all := []string{t.Command, strings.TrimSpace(strings.Join(slices.Concat(t.Entrypoint, args), " "))}
	for _, p := range t.DockerParameters {
		if entrypoint, ok := strings.CutPrefix(p, "entrypoint="); ok {
			all = append(all, entrypoint)
		}
	}
	for _, c := range t.Health {
		all = append(all, c.Command, strings.Join(c.Args, " "))
	}
	for _, c := range []*job.Check{t.Ready, t.Watch} {
		if c != nil {
			all = append(all, c.Command, strings.Join(c.Args, " "))
		}
	}
	for n := range t.Containers {
		s.Task = t.Containers[n].Task
		all = append(all, commandsOf(s, domain)...)
	}
	return slices.DeleteFunc(all, func(command string) bool { return command == "" })
}

// pluginSecret is the name prefix of secrets that come from an agent's secret plugin.
const pluginSecret = "plugin:"

func secretsOf(t *job.Task) (names []string) {
	for _, s := range t.AllSecrets() {
		if s.Plugin {
			s.Name = pluginSecret + s.Name
		}
		names = append(names, s.Name)
	}
	for _, b := range t.Backups() {
		names = append(names, b.Secrets()...)
	}
	return distinct(names)
}

func distinct(names []string) []string {
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(names))), func(name string) bool { return name == "" })
}

// optional converts a value for the policy input, which omits empty values.
func optional(value any) authorizer.Value {
	if isEmpty(value) {
		return authorizer.Value{}
	}
	return authorizer.ValueOf(value)
}

func present(fields map[string]any) map[string]any {
	maps.DeleteFunc(fields, func(_ string, value any) bool { return isEmpty(value) })
	return fields
}

func isEmpty(value any) bool {
	switch v := value.(type) {
	case string:
		return v == ""
	case []string:
		return len(v) == 0
	case map[string]string:
		return len(v) == 0
	case map[string]any:
		return len(v) == 0
	}
	return value == nil
}
