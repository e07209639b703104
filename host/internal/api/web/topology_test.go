package web

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/api/web/census"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Each task has a copy of a shared volume. If all copies counted, an agent's blocks wouldn't fit in its box.
func TestTopologyCountsSharedVolumeOnce(t *testing.T) {
	t.Parallel()
	const megabyte = 1000 // a Scalar counts thousandths
	has, err := resource.New(resource.Resource{Name: "disk", Kind: resource.KindScalar, Scalar: megabyte}, resource.Resource{
		Name: "disk", Kind: resource.KindScalar, Scalar: 10 * megabyte, Shared: true,
		Reservations: []resource.Reservation{{Type: resource.Dynamic, Role: "eng"}},
		Disk:         &resource.Disk{Persistence: &resource.Persistence{ID: "data"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	disk := slices.Index(census.Resources(), "disk")
	var agent census.Agent
	agent.Used[disk] = 15 * megabyte // an executor has 2 MB
	var tasks []*census.Task
	for _, role := range []string{"eng", "eng", "eng/web"} {
		tasks = append(tasks, &census.Task{Task: &master.Task{Resources: has}, Role: role, Has: census.AmountsOf(has)})
	}
	for detailed, want := range map[bool][]float64{true: {11, 1, 1, 2}, false: {12, 1, 2}} {
		var got []float64
		for _, b := range (&topology{resource: disk, color: "role", detailed: detailed}).blocks(&agent, tasks) {
			got = append(got, b.Amount)
		}
		if !slices.Equal(got, want) {
			t.Errorf("detailed = %t: the blocks have %v MB, want %v", detailed, got, want)
		}
	}
}
