package fleet

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
)

func TestPortsNeedAnAgentWithTheirAddress(t *testing.T) {
	t.Parallel()
	rules := new(Fleet).addressRules([]job.Port{{HostIP: "192.0.2.7"}})
	for addresses, want := range map[string]bool{"": false, "192.0.2.7": true, "10.0.0.1,192.0.2.7": true, "192.0.2.77,10.0.0.1": false} {
		a := &Agent{Attributes: map[string]string{}}
		if addresses != "" {
			a.Attributes[clusternet.AddressesAttribute] = addresses
		}
		if why := Mismatch(rules, a); (why == "") != want {
			t.Errorf("an agent with %q: got %q", addresses, why)
		}
	}
}

func TestPrivatePortsTakeNoneOfTheAgent(t *testing.T) {
	t.Parallel()
	need := NeedOf(&job.Task{Ports: []job.Port{{Name: "http", Private: true, To: 80}}})
	var room Room
	if lacks := room.Lacks(need); lacks != "" {
		t.Fatalf("the task needs %s", lacks)
	}
	i := job.Instance{Ports: room.Take(need, "web.1")}
	if len(i.PortNumbers())+len(room.Taken) > 0 || i.Ports[0].Number != 80 {
		t.Errorf("got %+v, and the room has lost %v", i.Ports, room.Taken)
	}
}
