package census

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Each task and each offer has a copy of a shared volume, but all copies are the same disk space.
func TestSharedVolumeCountsOnce(t *testing.T) {
	volume := func(id, role string, copies int) (all resource.Resources) {
		one, err := resource.New(resource.Resource{
			Name: "disk", Kind: resource.KindScalar, Scalar: 1000, Shared: true, Role: role,
			Reservations: []resource.Reservation{{Type: resource.Dynamic, Role: "eng"}},
			Disk:         &resource.Disk{Persistence: &resource.Persistence{ID: id}},
		})
		for ; err == nil && copies > 0; copies-- {
			all, err = all.Add(one)
		}
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	a := newAgent(&master.Agent{AgentDescription: &master.AgentDescription{}, Uses: []master.Use{
		{Offered: volume("a", "eng", 1)}, {Used: volume("a", "eng", 3)}, {Used: volume("a", "eng/web", 1), Offered: volume("b", "eng", 2)},
	}}, nil)
	if want := (Amounts{disk: 1000}); a.Used != want || a.Offered != want {
		t.Errorf("on the agent, %v is used and %v is offered; want %v each", a.Used, a.Offered, want)
	}

	var tally Tally
	for n, step := range []struct {
		agent string
		times int
		want  resource.Scalar
	}{{"x", 1, 1000}, {"x", 1, 1000}, {"y", 1, 2000}, {"x", -1, 2000}, {"x", -1, 1000}, {"y", -1, 0}} {
		r := volume("a", "eng", 1)
		tally.add(&Task{Task: &master.Task{Agent: step.agent, Resources: r}, Health: "running", Has: AmountsOf(r)}, step.times)
		if tally.Used[disk] != step.want {
			t.Errorf("step %d: the tasks use %v, want %v", n, tally.Used[disk], step.want)
		}
	}
}
