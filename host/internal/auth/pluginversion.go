package auth

import "github.com/mezzo-cluster/mezzo/sdk/authorizer"

// PluginVersion is the policy object for a plugin version that an agent is asked to run.
type PluginVersion struct{ PluginKind, Name, Version, Agent string }

// Kind returns authorizer.PluginKind.
func (PluginVersion) Kind() authorizer.Kind { return authorizer.PluginKind }

// Field implements authorizer.FieldSource.
func (v PluginVersion) Field(name string) authorizer.Value {
	switch name {
	case "kind":
		return text(v.PluginKind)
	case "name":
		return text(v.Name)
	case "version":
		return text(v.Version)
	case "agent_id":
		return text(v.Agent)
	}
	return authorizer.Value{}
}

// Each implements authorizer.FieldSource.
func (v PluginVersion) Each(yield func(string, authorizer.Value) bool) {
	each(v, []string{"kind", "name", "version", "agent_id"}, yield)
}
