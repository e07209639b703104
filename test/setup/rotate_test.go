//go:build linux

package setup

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// Three masters and two more machines get new keys, although the command is killed halfway. A service's client loses no request.
func TestRotateFiveMachines(t *testing.T) {
	t.Parallel()
	shared := t.TempDir()
	lan.SaveHAProxyImage(t, shared)
	runFleet(t, shared, "", "rotate-prelude.sh", "rotate.sh")
}

// Another laptop can finish a rotation. A machine and a login that miss several catch up, and each backup restores with its own key.
func TestRotateWithAbsentMachines(t *testing.T) {
	t.Parallel()
	runFleet(t, t.TempDir(), "", "rotate-prelude.sh", "rotate-absent.sh")
}

// After a rotation with --compromised, nothing from before is accepted, even though the leader loses power halfway.
func TestRotateAfterACompromise(t *testing.T) {
	t.Parallel()
	runFleet(t, t.TempDir(), "", "rotate-prelude.sh", "rotate-compromised.sh")
}
