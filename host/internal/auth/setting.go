package auth

import "github.com/mezzo-cluster/mezzo/sdk/authorizer"

// Setting is the policy object for a change of one setting in the cluster's file. See authorizer.SettingKind for its fields.
type Setting struct {
	Block, Daemon, Path string
	Hosts, Machines     []string
	Old, New, Value     string
	Computed            bool
}

// Kind returns authorizer.SettingKind.
func (Setting) Kind() authorizer.Kind { return authorizer.SettingKind }

// Field implements authorizer.FieldSource.
func (s Setting) Field(name string) authorizer.Value {
	switch name {
	case "path":
		return text(s.Path)
	case "block":
		return text(s.Block)
	case "hosts":
		return list(s.Hosts)
	case "daemon":
		return text(s.Daemon)
	case "old":
		return text(s.Old)
	case "new":
		return text(s.New)
	case "computed":
		if s.Computed {
			return authorizer.BoolValue(true)
		}
	case "value":
		return text(s.Value)
	case "machines":
		return list(s.Machines)
	}
	return authorizer.Value{}
}

// Each implements authorizer.FieldSource.
func (s Setting) Each(yield func(string, authorizer.Value) bool) {
	each(s, []string{"path", "block", "hosts", "daemon", "old", "new", "computed", "value", "machines"}, yield)
}
