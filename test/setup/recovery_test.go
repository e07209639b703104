//go:build linux

package setup

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// A task keeps resolving names, and a head keeps reaching the API, although no master of the time of their launch is left.
func TestTasksOutliveAllMasters(t *testing.T) {
	t.Parallel()
	sdk, err := filepath.Abs("../../sdk/python/mezzo_framework")
	if err != nil {
		t.Fatal(err)
	}
	prelude := fmt.Sprintf("%s\nPYTHON_SDK=%q\ncluster 2%s", restorePrelude, sdk, lan.AskingPrelude)
	lan.RunMachines(t, t.TempDir(), prelude+lan.Source(t, "testdata/replace-masters.sh"), `^both masters were replaced$`)
}

// A machine starts over as a new agent, in both ways that docs/maintenance.md describes. Its job gets its volume again.
func TestLockedOutMachineJoinsAgain(t *testing.T) {
	t.Parallel()
	lan.RunMachines(t, t.TempDir(), "cluster 2\n"+lan.Source(t, "testdata/locked-out.sh"),
		`^the locked-out machine is back$`, `^the gone machine is back$`)
}
