package mpi

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestRanksPerNode(t *testing.T) {
	t.Parallel()
	cpus := func(n float64) []*mesos.Resource {
		return []*mesos.Resource{{Name: new("cpus"), Type: mesos.Value_SCALAR.Enum(), Scalar: &mesos.Value_Scalar{Value: &n}}}
	}
	for name, c := range map[string]struct {
		job  Job
		free [2]float64 // of two agents with 128 CPUs
		want int
	}{
		"one node if it fits":              {Job{Ranks: 16}, [2]float64{16, 0}, 16},
		"a service has a bit of each":      {Job{Ranks: 128}, [2]float64{127.9, 127.9}, 64},
		"uneven room":                      {Job{Ranks: 16}, [2]float64{12, 5}, 4},
		"a prime number":                   {Job{Ranks: 7}, [2]float64{4, 4}, 1},
		"a limit for each agent":           {Job{Ranks: 12, PerAgent: 8}, [2]float64{128, 128}, 6},
		"a busy cluster":                   {Job{Ranks: 16}, [2]float64{0, 0}, 1},
		"too many small nodes to ever fit": {Job{Ranks: 256}, [2]float64{0, 0}, 4},
		"room on different machines":       {Job{Ranks: 8, Same: "hostname"}, [2]float64{4, 4}, 1},
	} {
		var vacancies []client.Vacancy
		for n, host := range []string{"a", "b"} {
			whole := &framework.Offer{Offer: &mesos.Offer{Hostname: &host, Resources: cpus(128)}}
			vacancies = append(vacancies, client.Vacancy{Whole: whole, Free: c.free[n]})
		}
		c.job.Rank = client.Job{Task: &mesos.TaskInfo{Resources: cpus(1)}}
		if got := c.job.ranksPerNode(vacancies); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
