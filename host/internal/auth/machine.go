package auth

import (
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// Machine is a machine in the maintenance schedule, for policies.
type Machine struct{ Hostname, IP string }

// Kind returns MachineKind.
func (*Machine) Kind() authorizer.Kind { return authorizer.MachineKind }

// Field implements authorizer.FieldSource.
func (m *Machine) Field(name string) authorizer.Value {
	switch name {
	case "hostname":
		return text(strings.ToLower(m.Hostname)) // all spellings are the same machine
	case "ip":
		return text(m.IP)
	}
	return authorizer.Value{}
}

// Each implements authorizer.FieldSource.
func (m *Machine) Each(yield func(string, authorizer.Value) bool) {
	each(m, []string{"hostname", "ip"}, yield)
}
