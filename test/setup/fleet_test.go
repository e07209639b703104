//go:build linux

package setup

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// runFleet runs scripts from testdata/fleet, after some shell assignments. It logs what the commands have printed.
func runFleet(t *testing.T, shared, variables string, names ...string) {
	t.Helper()
	script := variables + lan.Source(t, "testdata/settings/prelude.sh", "testdata/fleet/prelude.sh")
	for _, name := range names {
		script += lan.Source(t, "testdata/fleet/"+name)
	}
	t.Log(lan.RunMachines(t, shared, script, `^all steps have passed$`))
}

// Only administrators run steps on a machine, only through a master, and each step is in the audit trail without its input.
func TestOnlyAdministratorsRunSteps(t *testing.T) {
	t.Parallel()
	runFleet(t, t.TempDir(), "", "steps.sh")
}

// Three masters and two more machines reboot once each, although the command is killed halfway. A service's client loses no request,
// a clustered job never lacks two members, and a service that starts slowly keeps a replica.
func TestRebootFiveMachines(t *testing.T) { //nolint:paralleltest // beside others, it would take longer than a script may
	shared := t.TempDir()
	lan.SaveHAProxyImage(t, shared)
	runFleet(t, shared, "", "reboot-prelude.sh", "reboot.sh")
}

// A reboot stops at a machine that can't reboot, doesn't, or stays away. It continues once that is repaired.
func TestRebootStopsAndContinues(t *testing.T) {
	t.Parallel()
	runFleet(t, t.TempDir(), "", "reboot-prelude.sh", "reboot-stops.sh")
}
