package policyschema

import (
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Input returns the schema of a policy's input. OPA's type checker ignores oneOf, so input.object lists the fields of
// all kinds. Other validators use the oneOf cases to find each action's kind and fields.
func Input() *Schema {
	action, kind := text("what the subject wants to do"), text("the kind of the object; it depends on the action")
	var kinds []authorizer.Kind
	var cases []*Schema
	for _, k := range authorizer.Kinds() {
		own := &Schema{Type: String}
		for _, a := range authorizer.Actions() {
			if a.Object == k.Kind {
				own.Enum = append(own.Enum, string(a.Action))
			}
		}
		kinds, kind.Enum, action.Enum = append(kinds, k.Kind), append(kind.Enum, string(k.Kind)), append(action.Enum, own.Enum...)
		object := ObjectOf(k.Kind)
		object.Description = k.Doc
		cases = append(cases, &Schema{Properties: map[string]*Schema{"action": own, "kind": {Enum: []string{string(k.Kind)}}, "object": object}})
	}
	access := text("whether the request only reads, or can change something")
	access.Enum = []string{string(authorizer.Read), string(authorizer.Write)}
	object := ObjectOf(kinds...)
	object.Description = "what the request is about; it has the fields of its kind, except those that are empty or unknown"
	return &Schema{
		Draft: draft, Title: "The input of a Mezzo policy", Type: Object, Additional: false, OneOf: cases,
		Required:   []string{"subject", "action", "kind", "object"},
		Properties: map[string]*Schema{"subject": subject(), "action": action, "access": access, "kind": kind, "object": object},
	}
}

func subject() *Schema {
	return &Schema{Type: Object, Description: "who makes the request", Additional: false, Properties: map[string]*Schema{
		"principal":     text("the name of the user or framework; missing without authentication"),
		"authenticated": flag("whether the request was authenticated"),
		"groups":        list("its groups; may be empty"),
		"claims": {
			Type: Object, Description: "the claims of its token or certificate; an executor has only executor_user",
			Additional: text(""), Keys: &Schema{Type: String, Examples: []string{"executor_user"}},
		},
	}}
}

// ObjectOf returns the schema of an object of any of the given kinds. A field that appears in several kinds has the same type in each.
func ObjectOf(kinds ...authorizer.Kind) *Schema {
	s := &Schema{Type: Object, Properties: map[string]*Schema{}, Additional: false}
	for _, k := range kinds {
		info, _ := authorizer.KindByName(k)
		for _, f := range info.Fields {
			if len(kinds) > 1 {
				f.Doc = string(k) + ": " + f.Doc
			}
			if known := s.Properties[f.Name]; known != nil {
				known.Description += "\n" + f.Doc
			} else {
				s.Properties[f.Name] = field(f)
			}
		}
	}
	return s
}

func field(f authorizer.FieldInfo) *Schema {
	s := &Schema{Type: String}
	s.Enum, s.Examples = values(f.Name)
	switch f.Type {
	case authorizer.FieldNumber:
		s = &Schema{Type: Number}
	case authorizer.FieldBool:
		s = &Schema{Type: Boolean}
	case authorizer.FieldStrings:
		s = &Schema{Type: Array, Items: s}
	case authorizer.FieldMap:
		s = &Schema{Type: Object, Additional: s}
	case authorizer.FieldNumbers:
		s = &Schema{Type: Object, Additional: &Schema{Type: Number}, Keys: &Schema{Type: String, Examples: resourceNames}}
	case authorizer.FieldObject:
		s = ObjectOf(f.Kind)
	}
	s.Description = f.Doc
	return s
}

var (
	resourceNames = []string{"cpus", "gpus", "mem", "disk", "ports"}
	limitNames    = []string{"cpus", "mem"}
)

// values returns all of a field's valid values if they're a fixed set. If any string is valid, it may return well-known examples.
func values(field string) (enum, examples []string) {
	switch field {
	case "user_scope":
		enum = []string{"machine", "container"}
	case "state":
		enum = slices.Sorted(maps.Keys(mesos.TaskState_value))
	case "limits":
		enum = limitNames
	case "capabilities":
		enum = capabilities()
	case "privileges":
		enum = []string{"privileged", "agent_ipc", "agent_pid", "own_cgroups"}
	case "membership":
		enum = []string{authorizer.MembershipAdmin, authorizer.MembershipMember, authorizer.MembershipBalancer, authorizer.MembershipMonitor}
	case "upload":
		enum = []string{"image", "folder"}
	case "daemon":
		enum = []string{"master", "agent", "scheduler"}
	case "resize":
		enum = []string{"grow", "shrink"}
	case "method":
		enum = []string{"GET", "HEAD", "POST"} // no request has HEAD, but the shipped policies name it
	case "resources":
		examples = resourceNames
	case "os":
		examples = []string{"linux", "windows"}
	case "seccomp_profile":
		examples = []string{"unconfined"}
	}
	return enum, examples
}

func capabilities() (names []string) {
	for _, name := range slices.Sorted(maps.Keys(mesos.CapabilityInfo_Capability_value)) {
		names = append(names, "CAP_"+name)
	}
	return names
}
