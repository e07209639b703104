package drf

import (
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/request"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// newPoolWithOfferedRoom returns a pool in which the framework big has been offered the 6 CPUs that it asked for, in several offers.
func newPoolWithOfferedRoom(t *testing.T) *busyPool {
	t.Helper()
	p := newBusyPool(t, 1, 8)
	p.ask("big", "b", 1, "cpus:6")
	p.ask("small", "a", 1, "cpus:1")
	for range 6 {
		p.end(0)
	}
	return p
}

// If a framework can't combine offers, it declines them and gets a single offer instead.
func TestReturnedRoomIsOfferedAgain(t *testing.T) {
	t.Parallel()
	p := newPoolWithOfferedRoom(t)
	if len(p.held) < 2 || p.heldTasks("big", 6) != 1 {
		t.Fatalf("got the offers %v, want 6 cpus in several", p.held)
	}
	for range request.MaxRepeats {
		p.declineHeld()
		if p.step(); len(p.held) != 1 || p.heldTasks("big", 6) != 1 {
			t.Fatalf("got the offers %v, want 6 cpus in one", p.held)
		}
	}
	if p.wait(4); len(p.tasks) != 8 {
		t.Errorf("got %d small tasks, want 8", len(p.tasks))
	}
}

// When a framework declines several offers at once, the master passes them to the allocator one at a time.
func TestRoomThatReturnsInPartsIsJoined(t *testing.T) {
	t.Parallel()
	p := newPoolWithOfferedRoom(t)
	first, rest := p.held[:1], p.held[1:]
	for _, p.held = range [][]allocator.Allocation{first, rest} {
		p.declineHeld()
		p.step()
	}
	if len(rest) == 0 || len(p.held) != 1 || p.heldTasks("big", 6) != 1 {
		t.Fatalf("after returning %v and then %v: got the offers %v, want 6 cpus in one", first, rest, p.held)
	}
}

func TestChangedRequestKeepsNoReturnedRoom(t *testing.T) {
	t.Parallel()
	p := newPoolWithOfferedRoom(t)
	p.decline(p.held[0], time.Hour)
	p.held = p.held[1:]
	p.step()
	p.ask("big", "b", 1, "cpus:9")
	if p.wait(4); len(p.tasks) != 8 {
		t.Errorf("got %d small tasks, want 8", len(p.tasks))
	}
}

// newPoolWithSplitRoom returns a pool in which big has returned the CPUs that it asked for, but still holds an ordinary offer of mem.
// That happens if the offer is made while the parts of the room come back one by one.
func newPoolWithSplitRoom(t *testing.T, mem string) (p *busyPool, ordinary allocator.Allocation) {
	t.Helper()
	p = newBusyPool(t, 1, 8)
	p.ask("big", "b", 1, "cpus:3;mem:384")
	if !p.churn(8, 3) {
		t.Fatalf("got no offer of 3 cpus; the request is %+v", p.share("b").Waiters)
	}
	p.declineHeld()
	ordinary = allocator.Allocation{Framework: "big", Role: "b", Agent: "n0", Resources: parse(t, mem)}
	p.used["n0"] = sum(t, p.used["n0"], ordinary.Resources)
	p.update(allocator.Allocated{Framework: "big", Agent: "n0", Resources: ordinary.Resources.Allocate("b")})
	return p, ordinary
}

func (p *busyPool) holdsInOneOffer(text string) bool {
	return slices.ContainsFunc(p.held, func(o allocator.Allocation) bool { return o.Resources.Contains(parse(p, text)) })
}

func TestRepeatedOfferDoesNotCountOnAnotherOffer(t *testing.T) {
	t.Parallel()
	p, _ := newPoolWithSplitRoom(t, "mem:4096")
	p.step()
	if p.step(); !p.holdsInOneOffer("cpus:3;mem:384") {
		t.Errorf("got the offers %v, want one with all of the room", p.held)
	}
}

func TestRepeatsThatCannotJoinTheRoomAreFree(t *testing.T) {
	t.Parallel()
	p, allMem := newPoolWithSplitRoom(t, "mem:8192")
	for range request.MaxRepeats + 1 {
		p.step()
		if p.step(); p.heldTasks("big", 3) != 1 {
			t.Fatalf("got the offers %v, want 3 cpus", p.held)
		}
		p.declineHeld()
	}
	p.decline(allMem, time.Hour)
	if p.step(); !p.holdsInOneOffer("cpus:3;mem:384") {
		t.Errorf("got the offers %v, want one with all of the room", p.held)
	}
}
