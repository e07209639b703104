//go:build linux

package setup

import (
	"fmt"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// From a laptop, a rollout tests each machine with a container, whether the plugin is in the agents' own files or in the cluster's.
func TestPluginRolloutTriesContainers(t *testing.T) {
	t.Parallel()
	shared, vendor := t.TempDir(), cluster.NewVendor(t)
	publishMine(t, shared, vendor, "1.0.0", "1.1.0", "1.2.0")
	runSettings(t, shared, fmt.Sprintf("KEY=%q", vendor.Key), "own-plugin.sh")
}

func TestPluginRolloutStopsAtAHangingLaunch(t *testing.T) {
	t.Parallel()
	shared, vendor := t.TempDir(), cluster.NewVendor(t)
	publishMine(t, shared, vendor, "1.0.0", "1.3.0")
	runSettings(t, shared, fmt.Sprintf("KEY=%q", vendor.Key), "hanging-launch.sh")
}
