package master

import (
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

func TestAllocatorRescinds(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, agent := r.agent("h1")
	_, elsewhere := r.agent("h2")
	stream, id := r.subscribe(framework("x"))
	_, other := r.subscribe(framework("y"))
	r.mustOffer(other, "*", agent, "mem:1")
	r.mustOffer(id, "*", elsewhere, "mem:1")
	const offers = 300 // too many for one step
	for range offers {
		r.mustOffer(id, "*", agent, "mem:1")
	}
	batch := []allocator.Rescission{{Framework: "nobody", Agent: agent}, {Framework: id, Agent: "nowhere"}, {Framework: id, Agent: agent}}
	r.streams[stream] = nil
	if r.step(Rescissions{Generation: 0, Batch: batch}); len(r.streams[stream]) > 0 {
		t.Fatal("a batch of an earlier generation was carried out")
	}
	r.step(Rescissions{Generation: 1, Batch: batch})
	if got := r.types(stream); !slices.Equal(got, slices.Repeat([]string{"RESCIND"}, offers)) || r.m.offers.len() != 2 {
		t.Fatalf("got %d events, and %d offers are left; want %d and 2", len(got), r.m.offers.len(), offers)
	}
}

func TestAllocatorCannotRescindDuringAccept(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	r.paced = true
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:8;mem:8192")}, manyTasks(agent)[:500]...))
	r.paced = false
	r.step(Rescissions{Generation: 1, Batch: []allocator.Rescission{{Framework: id, Agent: agent}}})
	if n := r.m.tasks.len(); n != 500 {
		t.Fatalf("%d tasks were launched, want 500", n)
	}
}

func TestFloodOfRescissions(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.paced = true
	for range 2 * maxBeforeRescissions {
		r.step(Rescissions{Generation: 1, Batch: make([]allocator.Rescission, 1000)})
	}
	if n := r.m.backlogs[subject{kind: subjectAllocator}].Waiting(); n != maxBeforeRescissions {
		t.Fatalf("%d batches are waiting, want %d", n, maxBeforeRescissions)
	}
}

// However an offer comes back, the allocator learns how long it was out.
func TestAllocatorLearnsAgeOfOffers(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"teardown", "subscribe", "invalid", "launch"} {
		r := newRig(t)
		_, agent := r.agent("h1")
		stream, id := r.subscribe(framework("x"))
		offer := r.mustOffer(id, "*", agent, "cpus:2")
		r.advance(3 * time.Second)
		switch how {
		case "teardown":
			r.step(Teardown{Framework: id})
		case "subscribe":
			r.subscribe(withID(framework("x"), id))
		case "invalid":
			r.call(id, stream, accepting([]string{offer, "unknown"}))
		case "launch":
			r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "mem:32"), offer}, command("t", agent, "cpus:1;mem:32")))
		}
		if got := r.mirror.offered; got != 3*time.Second {
			t.Errorf("%s: the resources were offered for %v, want 3s", how, got)
		}
	}
}
