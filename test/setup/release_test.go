//go:build linux

package setup

import (
	"fmt"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// The latest release can't receive programs. Once its machines have them, one command restarts the job schedulers, their leader last.
func TestUpgradeClusterOfTheRelease(t *testing.T) { //nolint:paralleltest // it starts many daemons
	runSettings(t, t.TempDir(), fmt.Sprintf("RELEASE=%q", recorded.Programs(t, recorded.Release)), "from-release.sh")
}
