//go:build linux

package apps

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// With the guide's rules, only the group sre enters production, and production keeps working.
func TestOnlyOneGroupEntersProduction(t *testing.T) { //nolint:paralleltest // it starts many daemons
	shared := withRestic(t)
	cluster.Write(t, shared, "production.rego", cluster.RulesOf(t, "policy-examples.md", "Only one group enters production"))
	runBackups(t, shared, "production.sh")
}
