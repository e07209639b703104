//go:build linux && !cgroups2

package linux_test

import (
	"context"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// A container shares the machine's /dev, so an isolator can only ask for devices that are there.
func TestPlanWithDevices(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		device isolator.Device
		says   string // of the failure; empty when the launch is to succeed
	}{
		"there":        {isolator.Device{Path: "/dev/null", Type: "c", Major: 1, Minor: 3}, ""},
		"missing":      {isolator.Device{Path: "/dev/no-such", Type: "c", Major: 1, Minor: 3}, "no such file"},
		"other number": {isolator.Device{Path: "/dev/null", Type: "c", Major: 1, Minor: 5}, "another file"},
		"other type":   {isolator.Device{Path: "/dev/null", Type: "b", Major: 1, Minor: 3}, "another file"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, a, _, _ := withIsolators(t)
			a.plan = isolator.Plan{Devices: []isolator.Device{c.device}}
			r.c.Launch(context.Background(), r.shell("c", "true"))
			if c.says == "" {
				want[containerizer.Started](r, "c")
				want[containerizer.Exited](r, "c")
			} else if failed := want[containerizer.Failed](r, "c"); !strings.HasPrefix(failed.Message, `isolator "a" asks for the device `+c.device.Path) || !strings.Contains(failed.Message, c.says) {
				t.Errorf("message %q", failed.Message)
			}
			want[containerizer.Cleaned](r, "c")
		})
	}
}
