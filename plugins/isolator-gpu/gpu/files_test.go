//go:build linux

package gpu

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

func TestGPUsBringTheDriver(t *testing.T) {
	t.Parallel()
	i, void := &Isolator{driver: &fake{}}, []string{"NVIDIA_VISIBLE_DEVICES=void"}
	for name, c := range map[string]struct {
		spec isolator.Spec
		want bool
	}{
		"any image":          {isolator.Spec{Image: &isolator.Image{}}, true},
		"the image declines": {isolator.Spec{Image: &isolator.Image{Env: void}}, true},
		"the task declines":  {isolator.Spec{Image: &isolator.Image{}, Env: void}, false},
		"no image":           {isolator.Spec{}, false},
	} {
		plan := isolator.Plan{Devices: []isolator.Device{{Path: "/dev/nvidia0"}}}
		if err := i.addDriver(&plan, c.spec); err != nil || len(plan.Mounts) > 0 != c.want {
			t.Errorf("%s: got %d mounts, %v", name, len(plan.Mounts), err)
		}
	}
}
