package master

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// changes tells the master an agent's new total.
func (r *rig) changes(c ConnID, total string) {
	r.t.Helper()
	resources, err := resource.Parse(total, "*")
	if err != nil {
		r.t.Fatalf("parse %q: %v", total, err)
	}
	msg := &linkv1.ResourcesChanged{}
	for _, x := range wire.ToMesos(resources, wire.Format{RefinedReservations: true}) {
		msg.Resources = append(msg.Resources, encode(x))
	}
	r.say(c, msg)
}

func TestAgentLosesResources(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	r.changes(conn, "cpus:8;mem:8192;gpus:2")
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "gpus:1;cpus:1;mem:64")}, command("t", agent, "gpus:1;cpus:1;mem:64")))
	cpus, gpu := r.mustOffer(id, "*", agent, "cpus:1"), r.mustOffer(id, "*", agent, "gpus:1")

	// One GPU dies: only the offer with a GPU doesn't fit any more.
	r.changes(conn, "cpus:8;mem:8192;gpus:1")
	s := r.m.State()
	if s.Offer(cpus) == nil || s.Offer(gpu) != nil {
		t.Fatalf("the offer of CPUs is %v, that of a GPU %v", s.Offer(cpus), s.Offer(gpu))
	}
	if events := r.types(stream); events[len(events)-1] != "RESCIND" {
		t.Fatalf("events are %v", events)
	}
	if a := s.Agent(agent); a.Total.Amount("gpus") != 1000 || a.Free.Amount("cpus") != 6000 {
		t.Fatalf("the agent has %s, and %s are free", a.Total, a.Free)
	}

	// The other one dies under the task. Everything else stays free.
	r.changes(conn, "cpus:8;mem:8192")
	if a := r.m.State().Agent(agent); a.Free.Amount("gpus") != 0 || a.Free.Amount("cpus") != 6000 {
		t.Fatalf("the agent has %s, and %s are free", a.Total, a.Free)
	}
	r.say(conn, update(id, agent, "t", 1, mesos.TaskState_TASK_FAILED, mesos.TaskState_TASK_FAILED))
	r.mustOffer(id, "*", agent, "cpus:7;mem:8192")

	before := r.m.State().Agent(agent).Total
	long := encode(&mesos.Resource{Name: proto.String(strings.Repeat("x", maxTotal)), Type: mesos.Value_SCALAR.Enum(), Scalar: &mesos.Value_Scalar{Value: proto.Float64(1)}})
	for name, data := range map[string][]byte{"malformed": {0xff}, "too long": long} {
		r.say(conn, &linkv1.ResourcesChanged{Resources: [][]byte{data}})
		if got := r.m.State().Agent(agent).Total; !got.Equal(before) {
			t.Fatalf("a message that is %s changed the total", name)
		}
	}
}
