package conversion

import (
	"fmt"
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// An agent's other events wait while it checks the volumes of an executor, which it does for each new task. That must take the same work for
// each volume, however many others there are, and however often a shared one is listed.
func TestWorkOfCheckUse(t *testing.T) { //nolint:paralleltest // it counts allocations
	allocationsForEach := func(volumes, copies int) float64 {
		var list []resource.Resource
		for i := range volumes {
			v := first(parse("disk(eng):1"))
			v.Shared, v.Disk = true, &resource.Disk{
				Persistence: &resource.Persistence{ID: fmt.Sprint(i)}, Volume: &resource.Volume{ContainerPath: fmt.Sprint("./data/", i)},
			}
			list = append(list, v)
		}
		all, err := resource.New(slices.Repeat(list, copies)...)
		return testing.AllocsPerRun(3, func() {
			if err != nil || CheckUse(all) != nil {
				t.Fatal(err, CheckUse(all))
			}
		}) / float64(volumes)
	}
	usual := allocationsForEach(2, 1)
	for _, c := range [][2]int{{maxMounted, 1}, {2, 100}} {
		if got := allocationsForEach(c[0], c[1]); got > 2*usual {
			t.Errorf("with %d volumes that are listed %d times, each takes %v allocations; usually %v", c[0], c[1], got, usual)
		}
	}
}
