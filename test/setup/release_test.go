//go:build linux

package setup

import (
	"fmt"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// The latest release can't receive programs. Once its machines have them, one command restarts the job schedulers, their leader last.
func TestUpgradeClusterOfTheRelease(t *testing.T) {
	t.Parallel()
	runSettings(t, t.TempDir(), fmt.Sprintf("RELEASE=%q", recorded.Programs(t, recorded.Release)), "from-release.sh")
}
