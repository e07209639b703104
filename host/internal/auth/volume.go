package auth

import "github.com/mezzo-cluster/mezzo/sdk/authorizer"

// LocalVolume is the policy object for a volume that a plugin keeps on an agent's machine.
type LocalVolume struct{ Driver, Name, Agent string }

// Kind returns LocalVolumeKind.
func (LocalVolume) Kind() authorizer.Kind { return authorizer.LocalVolumeKind }

// Field implements authorizer.FieldSource.
func (v LocalVolume) Field(name string) authorizer.Value {
	switch name {
	case "name":
		return text(v.Driver + "/" + v.Name)
	case "agent_id":
		return text(v.Agent)
	}
	return authorizer.Value{}
}

// Each implements authorizer.FieldSource.
func (v LocalVolume) Each(yield func(string, authorizer.Value) bool) {
	each(v, []string{"name", "agent_id"}, yield)
}
