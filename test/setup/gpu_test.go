//go:build linux

package setup

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/lan"
	"github.com/mezzo-cluster/mezzo/test/nvml"
)

// A machine offers its GPUs as soon as the driver works. Whatever happens to the driver or the plugin, its other tasks keep running.
func TestMachineFindsItsGPUs(t *testing.T) {
	t.Parallel()
	driver := nvml.Install(t, nvml.GPU{UUID: "GPU-aaaa"}, nvml.GPU{UUID: "GPU-bbbb", Minor: 1})
	variables := fmt.Sprintf("driver=%q plugin=%q\n", driver.Root, filepath.Join(cluster.Suite.Bin, "isolator-gpu"))
	lan.RunLocal(t, nil, variables+lan.SetupPrelude+lan.Source(t, "testdata/driver-comes-and-goes.sh"),
		`^the task got GPU-`, `^the service was never restarted$`)
}
