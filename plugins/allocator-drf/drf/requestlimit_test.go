package drf

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/request"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// hoard makes the "big" framework request the whole agent over and over, and hold its offers for the given number of seconds each time.
// The callback runs while the offers are held. hoard returns how many seconds pass until "small" runs a task, and gives up at the limit.
func (p *busyPool) hoard(amounts string, hold, limit int, meanwhile func()) (seconds int) {
	small := scheduler("small", "a")
	small.Suppressed = small.Roles
	p.update(allocator.FrameworkChanged{Framework: small})
	for len(p.tasks) > 0 {
		p.end(0)
	}
	p.update(allocator.FrameworkChanged{Framework: scheduler("small", "a")})
	for seconds < limit {
		p.ask("big", "b", 1, amounts)
		p.declineHeld()
		p.step()
		p.update(allocator.Waiting{Framework: "big"})
		if len(p.tasks) > 0 {
			break
		}
		meanwhile()
		for range hold - 1 {
			p.step()
		}
		seconds += hold
	}
	return seconds
}

func TestRequestsCannotHoardOffers(t *testing.T) {
	t.Parallel()
	for _, hold := range []int{1, 9, 300} {
		p := newBusyPool(t, 1, 8)
		if waited := p.hoard("cpus:8", hold, 1000, func() {}); waited > hold+20 {
			t.Errorf("with offers held for %d s at a time, the other team waited for %d s", hold, waited)
		}
	}
}

func TestUsingATrifleOfTheRoomIsNotEnough(t *testing.T) {
	t.Parallel()
	p := newBusyPool(t, 1, 8)
	useMemory := func() {
		p.held[0].Resources = p.held[0].Resources.Minus(p.launch(p.held[0], "mem:1").Resources)
	}
	if waited := p.hoard("cpus:8;mem:1", 300, 1000, useMemory); waited > 320 {
		t.Errorf("the other team waited for %d s", waited)
	}
}

func TestOnePrincipalHasLimitedRequests(t *testing.T) {
	t.Parallel()
	p := newBusyPool(t, 1, 8)
	for i := range request.MaxRequestsEach + 2 {
		f := scheduler(fmt.Sprint("f", i), "c")
		f.Principal, f.Suppressed = "flood", f.Roles
		p.update(allocator.FrameworkAdded{Framework: f})
		p.ask(f.ID, "c", 1, "cpus:1")
	}
	p.ask("big", "b", 1, "cpus:3")
	p.step()
	p.wantWaiter("b", request.ReasonKeeping, 0)
	if n := len(p.share("c").Waiters); n != request.MaxRequestsEach {
		t.Fatalf("the allocator considers %d of the principal's requests, want %d", n, request.MaxRequestsEach)
	}
	next := p.a.cluster.Frameworks[fmt.Sprint("f", request.MaxRequestsEach)]
	last := p.a.cluster.Frameworks[fmt.Sprint("f", request.MaxRequestsEach+1)]
	if code, _ := p.a.requests.WhyWaiting(p.now, p.a.requests.Of(last.Find("c"))); code != request.ReasonTooMany {
		t.Errorf("the last request waits because of %s, want %s", code, request.ReasonTooMany)
	}
	p.update(allocator.FrameworkRemoved{ID: next.ID}, allocator.Waiting{Framework: "f0"})
	p.now = p.now.Add(time.Second)
	p.allocate()
	if code, _ := p.a.requests.WhyWaiting(p.now, p.a.requests.Of(last.Find("c"))); code != allocator.ReasonSuppressed ||
		len(p.share("c").Waiters) != request.MaxRequestsEach {
		t.Errorf("after another request was withdrawn, the last one waits because of %s, want it to be considered", code)
	}
}

// The allocator.Waiter entries of all teams have to fit into one message. So a framework must not be able to inflate its
// entry by requesting made-up resource names.
func TestSharesLeaveOutMadeUpResources(t *testing.T) {
	t.Parallel()
	p := newBusyPool(t, 1, 8)
	amounts := "cpus:1;tpus:2;" + strings.Repeat("a", 30_000) + ":1"
	for i := range 500 {
		amounts += fmt.Sprintf(";x%d:1", i)
	}
	p.ask("big", "b", 1, amounts)
	wants := p.share("b").Waiters[0].Wants
	if size := len(fmt.Sprint(wants)); size > 500 || wants["cpus"] != 1 || wants["tpus"] != 2 {
		t.Errorf("what the request wants takes %d bytes, with %v cpus and %v tpus", size, wants["cpus"], wants["tpus"])
	}
}
