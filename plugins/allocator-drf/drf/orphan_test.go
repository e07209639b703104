package drf

import (
	"context"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// propose lets an interval pass and doesn't answer what's proposed.
func (w *world) propose() []allocator.Allocation {
	w.Helper()
	w.now = w.now.Add(time.Second)
	proposed, _, err := w.a.Allocate(context.Background(), allocator.AllocateRequest{Now: w.now, Max: 100})
	if err != nil {
		w.Fatal(err)
	}
	return proposed
}

func (w *world) answer(answers ...allocator.Answer) {
	w.Helper()
	if err := w.a.Answer(allocator.AnswerRequest{Now: w.now, Answers: answers}); err != nil {
		w.Fatal(err)
	}
}

func (w *world) expectFree(agent, want string) {
	w.Helper()
	if free, known := w.a.Available(agent); !known || !free.Equal(parse(w, want)) {
		w.Fatalf("free on agent %s: got %s (known: %t), want %s", agent, free, known, want)
	}
}

// pending returns the only proposal, unanswered.
func (w *world) pending() allocator.Allocation {
	w.Helper()
	proposed := w.propose()
	if len(proposed) != 1 {
		w.Fatalf("got %v, want one proposal", proposed)
	}
	return proposed[0]
}

const wholeAgent = "cpus:4;mem:1024;ports:[1-9]"

// If a proposal is accepted after its agent was removed and added again, it counts, and isn't made a second
// time.
func TestProposalForAnAgentThatComesBack(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.framework("f", "a")
	w.agent("x", wholeAgent)
	p := w.pending()
	w.update(allocator.AgentRemoved{ID: "x"})
	w.agent("x", wholeAgent)
	if again := w.propose(); len(again) != 0 {
		t.Fatalf("got %v, but the first proposal can still be accepted", again)
	}
	w.answer(allocator.Answer{ID: p.ID, OfferID: "o"})
	w.expectFree("x", "")
	w.update(allocator.Recovered{Framework: "f", Agent: "x", Resources: p.Resources.Allocate("a")})
	w.expectFree("x", wholeAgent)
}

// If it's refused, the resources are free again. If the agent doesn't come back, nothing is left of the
// proposal.
func TestRefusedProposalForARemovedAgent(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.framework("f", "a")
	w.agent("x", wholeAgent)
	p := w.pending()
	w.update(allocator.AgentRemoved{ID: "x"})
	w.agent("x", wholeAgent)
	w.answer(allocator.Answer{ID: p.ID, Refused: "no"})
	w.expectFree("x", wholeAgent)

	w.now = w.now.Add(time.Minute)
	p = w.pending()
	w.update(allocator.AgentRemoved{ID: "x"})
	w.answer(allocator.Answer{ID: p.ID, Refused: "the agent is not registered"})
	if len(w.a.cluster.Orphans) != 0 || len(w.a.cluster.Proposed) != 0 {
		t.Fatalf("got %d orphans and %d proposals, want none", len(w.a.cluster.Orphans), len(w.a.cluster.Proposed))
	}
}

// If an agent comes back with other work on it, there's no room for the proposal. It counts once there is
// room again and the host accepts it.
func TestProposalThatNoLongerFits(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.framework("f", "a")
	w.agent("x", wholeAgent)
	p := w.pending()
	w.update(allocator.AgentRemoved{ID: "x"})
	work := parse(t, "cpus:4;ports:[1-3]").Allocate("a")
	w.update(allocator.AgentAdded{
		Agent: allocator.Agent{
			ID: "x", Total: parse(t, wholeAgent), Active: true, Capabilities: allocator.AgentCapabilities{MultiRole: true},
		},
		Uses: []allocator.Use{{Framework: "f", Resources: work}},
	})
	w.expectFree("x", "mem:1024;ports:[4-9]")
	w.update(allocator.Recovered{Framework: "f", Agent: "x", Resources: work})
	w.answer(allocator.Answer{ID: p.ID, OfferID: "o"})
	w.expectFree("x", "")
}

// If the host says that resources of an open proposal belong to somebody else, the accounting stays correct
// whatever the answer is. That includes ports.
func TestAllocatedDuringAProposal(t *testing.T) {
	t.Parallel()
	for _, accepted := range []bool{true, false} {
		w := newWorld(t)
		w.framework("f", "a")
		w.agent("x", wholeAgent)
		p := w.pending()
		taken := parse(t, "cpus:1;ports:[1-2]").Allocate("a")
		w.update(allocator.Allocated{Framework: "f", Agent: "x", Resources: taken})
		w.expectFree("x", "cpus:3;mem:1024;ports:[3-9]")
		if !accepted {
			w.answer(allocator.Answer{ID: p.ID, Refused: "resources are not free"})
			w.expectFree("x", "cpus:3;mem:1024;ports:[3-9]")
			continue
		}
		w.update(allocator.Recovered{Framework: "f", Agent: "x", Resources: taken})
		w.answer(allocator.Answer{ID: p.ID, OfferID: "o"})
		w.expectFree("x", "")
	}
}
