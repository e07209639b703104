package mpi

import (
	"fmt"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/client"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestDivide(t *testing.T) {
	t.Parallel()
	cpus := func(n float64) []*mesos.Resource {
		return []*mesos.Resource{{Name: new("cpus"), Type: mesos.Value_SCALAR.Enum(), Scalar: &mesos.Value_Scalar{Value: &n}}}
	}
	var offers []*mesos.Offer
	for n, room := range []float64{8, 3, 3} {
		id, rack := fmt.Sprint("a", n), fmt.Sprint(room)
		offers = append(offers, &mesos.Offer{
			AgentId: &mesos.AgentID{Value: &id}, Hostname: &id, Resources: cpus(room),
			Attributes: []*mesos.Attribute{{Name: new("rack"), Type: mesos.Value_TEXT.Enum(), Text: &mesos.Value_Text{Value: &rack}}},
		})
	}
	for want, j := range map[string]Job{
		"a1:2 ": {Ranks: 2}, "a0:8 a1:1 ": {Ranks: 9}, "a1:3 a2:2 ": {Ranks: 5, Same: "rack"}, "a0:8 ": {Ranks: 9, Same: "rack"}, "": {Ranks: 1, Same: "row"},
	} {
		j.Rank = client.Job{Task: &mesos.TaskInfo{Resources: cpus(1)}}
		shares, _ := j.divide(offers)
		got := ""
		for _, s := range shares {
			got += fmt.Sprintf("%s:%d ", s.offer.GetHostname(), s.ranks)
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
