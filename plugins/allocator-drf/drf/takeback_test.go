package drf

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/preemption"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
)

// allLent returns a world with two agents whose 8 GPUs are all borrowed. The borrowing tasks started one after the other.
func allLent(t *testing.T) (w *lendWorld, borrower *lendTeam) {
	t.Helper()
	w = newLendWorld(newWorld(t))
	w.addAgents(2, gpuAgent)
	w.guarantee("owner", "gpus:8", "", "gpus:8")
	borrower = w.team("borrower", allocator.BorrowingWanted)
	for range 8 {
		w.want(borrower, 1, gpuTask)
		w.run(2)
	}
	w.want(borrower, 20, gpuTask)
	w.expect(borrower, 8, 8)
	return w, borrower
}

func (w *lendWorld) share(role string) allocator.Share {
	w.Helper()
	shares, err := w.a.Shares(allocator.SharesRequest{Now: w.now})
	i := slices.IndexFunc(shares, func(s allocator.Share) bool { return s.Role == role })
	if err != nil || i < 0 {
		w.Fatalf("got %+v and %v, want a share of %s", shares, err, role)
	}
	return shares[i]
}

func TestTakesBackTheYoungest(t *testing.T) {
	t.Parallel()
	w, borrower := allLent(t)
	youngest := slices.Clone(w.tasks[5:])
	owner := w.owner("owner")
	w.request(owner, 3, gpuTask)
	w.run(9)
	if !slices.Equal(w.named(), youngest) {
		t.Errorf("got the notices %+v, want the three youngest tasks", w.notices)
	}
	s := w.share("owner")
	if s.Lendable["gpus"] != 8 || s.Lent["gpus"] != 8 || w.share("borrower").Borrowed["gpus"] != 8 ||
		s.Waiters[0].Code != preemption.ReasonTakingBack ||
		s.Waiters[0].Until.Sub(owner.since).Truncate(time.Second) != 10*time.Second {
		t.Errorf("got the shares %+v and %+v", s, w.share("borrower"))
	}
	w.run(2)
	w.expect(owner, 3, 0)
	w.run(30)
	w.expect(borrower, 5, 5)
	w.expectTaken(0, 3)
}

func TestTakesBackAsLittleAsItCan(t *testing.T) {
	t.Parallel()
	const large = "cpus:4;mem:400;gpus:4"
	for name, c := range map[string]struct {
		count int
		piece string
		want  int
	}{
		"a small task for a small piece":    {1, gpuTask, 1},
		"one large task for small pieces":   {4, gpuTask, 4},
		"one agent for a large piece":       {1, large, 4},
		"nothing for more than an agent":    {1, "cpus:1;mem:100;gpus:5", 0},
		"nothing for more than a guarantee": {13, gpuTask, 0},
		"nothing for other resources":       {1, "cpus:16;mem:100", 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newLendWorld(newWorld(t))
			w.addAgents(4, gpuAgent)
			w.guarantee("owner", "gpus:12", "", "gpus:12")
			w.guarantee("other", "gpus:4", "", "gpus:4")
			borrower := w.team("borrower", allocator.BorrowingWanted)
			w.want(borrower, 4, gpuTask)
			w.run(3)
			w.want(borrower, 3, large)
			w.run(3)
			w.expect(borrower, 7, 7)
			owner := w.owner("owner")
			w.request(owner, c.count, c.piece)
			w.run(12)
			if w.expectTaken(0, min(c.want, 1)); c.want > 0 {
				w.expect(owner, c.count, 0)
				if got := w.ended[0].resources.Amount("gpus").Float(); got != float64(c.want) {
					t.Errorf("a task with %v GPUs was ended, want %d", got, c.want)
				}
			}
		})
	}
}

func TestTakesBackTheCPUsBesideTheGPUs(t *testing.T) {
	t.Parallel()
	w := newLendWorld(newWorld(t))
	w.addAgents(1, gpuAgent)
	w.guarantee("owner", "gpus:4", "", "gpus:4")
	borrower, rival := w.team("borrower", allocator.BorrowingWanted), w.team("rival", allocator.BorrowingUnaware)
	w.want(borrower, 2, "cpus:8;mem:100;gpus:1")
	w.run(6)
	w.expect(borrower, 2, 2)
	w.want(rival, 100, "cpus:1;mem:1")
	owner := w.owner("owner")
	w.request(owner, 1, "cpus:12;mem:100;gpus:1")
	w.run(2)
	w.expectTaken(2, 0)
	w.end(w.tasks[0]) // the rival must not get this task's CPUs
	w.run(10)
	w.expect(owner, 1, 0)
}

func TestNothingIsTakenIfOrdinaryTasksAreInTheWay(t *testing.T) {
	t.Parallel()
	w := newLendWorld(newWorld(t))
	w.addAgents(1, gpuAgent)
	w.guarantee("owner", "gpus:4", "", "gpus:4")
	w.want(w.team("service", allocator.BorrowingUnaware), 1, "cpus:10;mem:100")
	w.run(3)
	borrower := w.team("borrower", allocator.BorrowingWanted)
	w.want(borrower, 4, gpuTask)
	w.run(5)
	w.request(w.owner("owner"), 1, "cpus:8;mem:100;gpus:4")
	w.run(30)
	w.expect(borrower, 4, 4)
	w.expectTaken(0, 0)
}

func TestBorrowedOffersAreRescindedFirst(t *testing.T) {
	t.Parallel()
	w, borrower := allLent(t)
	borrower.holds = true
	w.end(w.tasks[0])
	w.run(3)
	owner := w.owner("owner")
	w.request(owner, 1, gpuTask)
	w.run(2)
	w.expect(owner, 1, 0)
	w.expectTaken(0, 0)
}

func TestNoticesFollowTheNeed(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		meanwhile      func(w *lendWorld, owner *lendTeam)
		ended, started int
	}{
		"the request is withdrawn":   {func(w *lendWorld, owner *lendTeam) { w.request(owner, 0, "") }, 0, 0},
		"the request shrinks":        {func(w *lendWorld, owner *lendTeam) { w.request(owner, 1, gpuTask) }, 1, 1},
		"other tasks end":            {func(w *lendWorld, _ *lendTeam) { w.end(w.tasks[0]); w.end(w.tasks[0]) }, 1, 3},
		"an agent comes":             {func(w *lendWorld, _ *lendTeam) { w.addAgents(1, gpuAgent) }, 0, 3},
		"the guarantee is lowered":   {func(w *lendWorld, _ *lendTeam) { w.guarantee("owner", "gpus:2", "", "gpus:2") }, 0, 0},
		"the owner stops lending":    {func(w *lendWorld, _ *lendTeam) { w.setTerms("owner", lending.RoleTerms{}) }, 3, 3},
		"the allocator restarts":     {func(w *lendWorld, _ *lendTeam) { w.restart() }, 3, 3},
		"the borrower is guaranteed": {func(w *lendWorld, _ *lendTeam) { w.guarantee("borrower", "gpus:8", "", "") }, 0, 0},
		"all quotas are removed":     {func(w *lendWorld, _ *lendTeam) { w.update(allocator.QuotaChanged{}) }, 0, 0},
		"the owner disconnects": {func(w *lendWorld, owner *lendTeam) {
			owner.Active = false
			w.update(allocator.FrameworkChanged{Framework: owner.Framework})
		}, 0, 0},
		"the borrower disconnects": {func(w *lendWorld, _ *lendTeam) {
			w.teams[0].Active = false
			w.update(allocator.FrameworkChanged{Framework: w.teams[0].Framework})
		}, 3, 3},
		"the owner leaves while the allocator is down": {func(w *lendWorld, owner *lendTeam) { owner.wants = nil; w.restart() }, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, _ := allLent(t)
			owner := w.owner("owner")
			w.request(owner, 3, gpuTask)
			w.run(5)
			w.expectTaken(3, 0)
			c.meanwhile(w, owner)
			w.run(6) // the change hasn't moved the original preemption deadline
			w.expectTaken(0, c.ended)
			w.expect(owner, c.started, 0)
		})
	}
}

func TestEachTaskGetsItsWholeNotice(t *testing.T) {
	t.Parallel()
	w, _ := allLent(t)
	owner := w.owner("owner")
	w.request(owner, 1, gpuTask)
	w.run(5)
	w.request(owner, 8, gpuTask)
	w.run(6)
	if len(w.ended) != 1 {
		t.Fatalf("%d tasks were ended at the first deadline, want 1", len(w.ended))
	}
	w.run(5)
	w.expect(owner, 8, 0)
}

func TestSeveralOwners(t *testing.T) {
	t.Parallel()
	w := newLendWorld(newWorld(t))
	w.addAgents(3, gpuAgent)
	w.guarantee("a", "gpus:4", "", "gpus:4")
	w.guarantee("b", "gpus:4", "", "gpus:4")
	w.guarantee("firm", "gpus:4", "", "")
	borrower, a, b, firm := w.team("borrower", allocator.BorrowingWanted), w.owner("a"), w.owner("b"), w.owner("firm")
	w.want(borrower, 20, gpuTask)
	w.run(8)
	w.expect(borrower, 8, 8)
	w.request(a, 4, gpuTask)
	w.run(3)
	w.request(b, 2, gpuTask)
	w.run(3)
	w.request(firm, 4, gpuTask)
	w.run(2)
	w.expect(firm, 4, 0) // neither a nor b got the GPUs that had to stay free for firm
	w.run(3)
	w.expect(a, 4, 0)
	w.run(3)
	w.expect(b, 2, 0)
	w.expectTaken(0, 6)
}

func TestOwnerKeepsItsDeadlineWhenItsRequestChanges(t *testing.T) {
	t.Parallel()
	w := newLendWorld(newWorld(t))
	w.addAgents(2, gpuAgent)
	w.guarantee("a", "gpus:4", "", "gpus:4")
	w.guarantee("b", "gpus:4", "", "gpus:4")
	borrower, a, b := w.team("borrower", allocator.BorrowingWanted), w.owner("a"), w.owner("b")
	w.want(borrower, 20, gpuTask)
	w.run(8)
	w.request(a, 4, gpuTask)
	w.run(5)
	w.request(b, 3, gpuTask)
	w.run(2)
	w.request(a, 3, gpuTask)
	w.run(5)
	w.expect(a, 3, 0)
	w.run(5)
	w.expect(b, 3, 0)
	w.expectTaken(0, 6)
}

func TestSubrolesLendUnderTheirParentsLimit(t *testing.T) {
	t.Parallel()
	w := newLendWorld(newWorld(t))
	w.addAgents(4, gpuAgent)
	w.guarantee("eng", "gpus:4", "gpus:4", "")
	w.guarantee("eng/a", "gpus:4", "", "gpus:3")
	borrower, owner := w.team("eng/b", allocator.BorrowingWanted), w.owner("eng/a")
	w.want(borrower, 20, gpuTask)
	w.run(8)
	w.expect(borrower, 3, 3)
	if got := w.share("eng/a").Lent["gpus"]; got != 3 {
		t.Errorf("eng/a has lent %v GPUs, want 3", got)
	}
	w.request(owner, 3, gpuTask)
	w.run(11)
	w.expect(owner, 3, 0)
	w.expectTaken(0, 2)
}

// eng/a needs its guaranteed GPU, and eng is at its limit, so eng/b's task must be preempted. That also frees enough
// resources for eng/a's task, so the younger task in the role "batch" keeps running.
func TestTakesOneTaskForBothTheLimitAndTheAgent(t *testing.T) {
	t.Parallel()
	w := newLendWorld(newWorld(t))
	w.addAgents(2, "cpus:4;mem:400;gpus:1")
	w.guarantee("eng", "gpus:1", "gpus:1", "")
	w.guarantee("eng/a", "gpus:1", "", "gpus:1")
	w.guarantee("lab", "gpus:1", "", "gpus:1")
	owner := w.owner("eng/a")
	for _, role := range []string{"eng/b", "batch"} {
		team := w.team(role, allocator.BorrowingWanted)
		w.want(team, 1, gpuTask)
		w.run(5)
		w.expect(team, 1, 1)
	}
	w.request(owner, 1, gpuTask)
	w.run(11)
	w.expect(owner, 1, 0)
	w.expectTaken(0, 1)
}

func TestTasksWithinTheirOwnGuaranteeStay(t *testing.T) {
	t.Parallel()
	w := newLendWorld(newWorld(t))
	w.addAgents(2, gpuAgent)
	w.guarantee("owner", "gpus:4", "", "gpus:4")
	w.guarantee("b", "gpus:2", "", "gpus:2")
	w.guarantee("c", "gpus:2", "", "gpus:2")
	older, b := w.team("older", allocator.BorrowingWanted), w.team("b", allocator.BorrowingWanted)
	w.request(b, 0, "")
	b.requested = false
	w.want(older, 4, gpuTask)
	w.run(8)
	w.want(b, 4, gpuTask)
	w.run(8)
	w.expect(b, 4, 2)
	for _, task := range slices.Clone(w.tasks) {
		if task.team == b && !task.borrowed {
			w.end(task)
		}
	}
	owner := w.owner("owner")
	w.request(owner, 4, gpuTask)
	w.run(12)
	w.expect(owner, 4, 0)
	w.expect(b, 2, 2)
}

func TestOwnerWithoutRequests(t *testing.T) {
	t.Parallel()
	w, borrower := allLent(t)
	owner := w.team("owner", allocator.BorrowingUnaware)
	w.want(owner, 6, gpuTask)
	w.run(1)
	w.expectTaken(0, 0) // nothing is taken back yet, because the owner may still send a request
	w.run(14)
	w.expect(owner, 6, 0) // the owner still gets its GPUs, because the offers that it declined had none
	w.run(30)
	w.expect(borrower, 2, 2) // the owner has declined GPUs, so they are lent again
	w.expectTaken(0, 8)
	w.want(owner, 2, gpuTask)
	w.run(15)
	w.expect(owner, 8, 0)
}

func TestOwnerThatDeclinedAnOfferWithoutMemory(t *testing.T) {
	t.Parallel()
	const task = "cpus:1;mem:128"
	w := newLendWorld(newWorld(t))
	w.addAgents(1, "cpus:5;mem:1024")
	w.guarantee("owner", "cpus:4", "", "cpus:4")
	borrower := w.team("borrower", allocator.BorrowingUnwanted)
	borrower.holds = true // the borrower holds an offer of one CPU and all the memory
	w.run(3)
	owner := w.team("owner", allocator.BorrowingUnaware)
	w.want(owner, 4, task)
	w.run(1)
	borrower.Borrowing = allocator.BorrowingWanted
	w.update(allocator.FrameworkChanged{Framework: borrower.Framework})
	w.want(borrower, 5, task)
	w.run(3)
	borrower.holds = false
	w.run(30)
	w.expect(owner, 4, 0)
}

func TestIdleOwnerTakesNothingBack(t *testing.T) {
	t.Parallel()
	w := newLendWorld(newWorld(t))
	w.addAgents(2, gpuAgent)
	w.guarantee("owner", "gpus:8", "", "gpus:8")
	w.team("owner", allocator.BorrowingUnaware)
	borrower := w.team("borrower", allocator.BorrowingWanted)
	w.want(borrower, 8, gpuTask)
	w.run(60)
	w.expect(borrower, 8, 8)
	w.expectTaken(0, 0)
}

func TestUnusedRequestBacksOff(t *testing.T) {
	t.Parallel()
	w, borrower := allLent(t)
	w.want(borrower, 1000, gpuTask)
	owner := w.owner("owner")
	w.request(owner, 4, gpuTask)
	owner.wants = nil // the owner declines all offers, but doesn't withdraw its request
	w.run(75)
	w.expect(borrower, 8, 8)
	w.expectTaken(0, 4)
	w.run(120) // the second pause is twice as long
	w.expectTaken(0, 8)
}

func TestSharesSayWhatIsHeldBack(t *testing.T) {
	t.Parallel()
	w := newLendWorld(newWorld(t))
	w.addAgents(2, gpuAgent)
	w.guarantee("owner", "gpus:6", "", "gpus:4")
	w.want(w.team("borrower", allocator.BorrowingWanted), 3, gpuTask)
	w.run(5)
	if s, own := w.share("borrower"), w.share("owner"); s.HeldBack["gpus"] != 2 || s.Borrowable["gpus"] != 4-s.Borrowed["gpus"] || len(own.HeldBack)+len(own.Borrowable) > 0 {
		t.Errorf("got the shares %+v and %+v", s, own)
	}
}

func TestSharesSayWhyNothingIsTakenBack(t *testing.T) {
	t.Parallel()
	w := newLendWorld(newWorld(t))
	w.addAgents(2, gpuAgent)
	w.guarantee("owner", "gpus:4", "", "gpus:4")
	w.want(w.team("service", allocator.BorrowingUnwanted), 4, gpuTask)
	w.run(5)
	w.want(w.team("borrower", allocator.BorrowingWanted), 4, gpuTask)
	w.run(5)
	w.request(w.owner("owner"), 6, gpuTask)
	w.run(5)
	if got := w.share("owner").Waiters[0].Text; !strings.Contains(got, "Nothing is taken back") || strings.Contains(got, "No other framework") {
		t.Errorf("the request waits because: %s", got)
	}
}
