package master

import (
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

const lentCPU = `[{"name":"cpus","type":"SCALAR","scalar":{"value":1},"revocable":{}}]`

func TestRevocableResources(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	lend := func(cpus resource.Scalar) {
		lent, _ := resource.New(resource.Resource{Name: "cpus", Scalar: cpus, Revocable: true})
		msg := &linkv1.ResourcesChanged{TotalNumber: 1}
		for _, x := range wire.ToMesos(mustAdd(t, agentTotal(t), lent), refined) {
			msg.Resources = append(msg.Resources, encode(x))
		}
		r.say(conn, msg)
	}
	lend(1000)
	stream, id := r.subscribe(tenant("alice"))
	if _, refused := r.offer(id, "eng/web", agent, lentCPU); refused == "" {
		t.Fatal("a framework without the capability got revocable resources")
	}
	kept := reservedFor("cpus:2", "alice", "eng/web")
	r.call(id, stream, acceptingOps([]string{r.mustOffer(id, "eng/web", agent, "cpus:2")}, reserving("op", kept)))

	stream, id = r.subscribe(framework("borrower", mesos.FrameworkInfo_Capability_REVOCABLE_RESOURCES))
	normal, revocable := r.mustOffer(id, "*", agent, "cpus:1;mem:64"), r.mustOffer(id, "*", agent, lentCPU)
	lend(2000) // the agent hasn't seen the operation yet
	s := r.m.State()
	if total := s.Agent(agent).Total; !total.DynamicallyReserved().Equal(kept) || total.Revocable().Amount("cpus") != 2000 {
		t.Errorf("the total is %s", total)
	}
	if s.Offer(normal) == nil || s.Offer(revocable) != nil || !slices.Contains(r.types(stream), "RESCIND") {
		t.Fatalf("the offers are %v and %v", s.Offer(normal), s.Offer(revocable))
	}

	mixed := command("mixed", agent, "cpus:1;mem:64")
	mixed.Resources = append(mixed.Resources, command("", agent, lentCPU).GetResources()...)
	r.call(id, stream, accepting([]string{normal, r.mustOffer(id, "*", agent, lentCPU)}, mixed))
	if s := r.lastStatus(stream); !strings.Contains(s.GetMessage(), "both revocable and non-revocable cpus") {
		t.Errorf("the status is %v", s)
	}
}
