//go:build linux

package apps

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// For a plain member of a team, a Compose file's protections hold in a service, its check and `mezzo exec`.
func TestComposeProtections(t *testing.T) { //nolint:paralleltest // it starts many daemons
	lan.RunMachines(t, t.TempDir(), "cluster 1; teams shop\n"+lan.Source(t, "testdata/protections.sh"), `^All protections hold`)
}
