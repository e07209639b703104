package drf

import (
	"fmt"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

const (
	oneGPU    = "cpus:4;mem:1000;gpus:1"
	eightGPUs = "cpus:4;mem:1000;gpus:8"
)

// forSeeds runs a test with several random seeds, on four agents with 8 GPUs each. The role "owner" is guaranteed 16 of the GPUs.
func forSeeds(t *testing.T, lend string, test func(w *lendWorld, owner, borrower *lendTeam)) {
	t.Helper()
	t.Parallel()
	for seed := range uint64(10) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			w := newLendWorld(newWorld(t, func(c *Config) { c.Seed = seed }))
			w.addAgents(4, "cpus:64;mem:64000;gpus:8")
			w.guarantee("owner", "gpus:16", "", lend)
			owner := w.owner("owner")
			w.suppress(owner)
			test(w, owner, w.team("borrower", allocator.BorrowingWanted))
		})
	}
}

func (w *lendWorld) suppress(team *lendTeam) {
	suppressed := team.Framework
	suppressed.Suppressed = team.Roles
	w.update(allocator.FrameworkChanged{Framework: suppressed})
}

// startOne launches a one-GPU task on the first offer that has a GPU, and declines the other offers. The task borrows only if it has to.
func (w *lendWorld) startOne(team *lendTeam) {
	w.Helper()
	w.want(team, 1, oneGPU)
	offers := w.allocate()
	var chosen *allocator.Allocation
	for _, p := range offers {
		if p.Resources.Amount("gpus") > 0 && (chosen == nil || chosen.Borrowed && !p.Borrowed) {
			chosen = &p
		}
	}
	if chosen == nil {
		w.Fatalf("got the offers %v, want one with GPUs", offers)
	}
	w.offers = offers
	for _, m := range w.machines {
		if m.ID != chosen.Agent {
			w.settle(team.ID, m.ID, parse(w, ""), nil)
		}
	}
	w.answer(team)
	w.suppress(team)
	w.run(1)
}

// expectAgents checks how many agents run ordinary tasks, and how many run tasks that use borrowed resources.
func (w *lendWorld) expectAgents(ordinary, borrowing int) {
	w.Helper()
	agents := map[bool]map[string]int{false: {}, true: {}}
	for _, t := range w.tasks {
		agents[t.borrowed][t.agent]++
	}
	if len(agents[false]) != ordinary || len(agents[true]) != borrowing {
		w.Fatalf("ordinary tasks are on %v and borrowers on %v, want %d and %d agents", agents[false], agents[true], ordinary, borrowing)
	}
}

func TestGuaranteeComesBackInWholeAgents(t *testing.T) {
	forSeeds(t, "gpus:16", func(w *lendWorld, owner, borrower *lendTeam) {
		for range 32 {
			w.startOne(borrower)
		}
		w.expectAgents(2, 2)
		w.update(allocator.Revived{Framework: owner.ID})
		w.request(owner, 2, eightGPUs)
		w.run(15)
		w.expect(owner, 2, 0)
	})
}

func TestLoansLeaveTheRestOfAGuaranteeWhole(t *testing.T) {
	forSeeds(t, "gpus:8", func(w *lendWorld, _, borrower *lendTeam) {
		for range 24 {
			w.startOne(borrower)
		}
		w.expectAgents(2, 1)
	})
}

func TestOwnersSmallTasksGoToOneAgent(t *testing.T) {
	forSeeds(t, "gpus:16", func(w *lendWorld, owner, borrower *lendTeam) {
		for range 32 {
			w.startOne(borrower)
		}
		for i, t := range w.tasks[16:] { // the youngest borrowers alternate between the two agents
			t.since = w.now.Add(-time.Duration(i%8) * time.Second)
			w.update(allocator.Returned{Framework: borrower.ID, Agent: t.agent, Task: t.id})
			w.update(t.borrowing()...)
		}
		w.update(allocator.Revived{Framework: owner.ID})
		for range 8 {
			w.request(owner, 1, oneGPU)
			w.run(15)
		}
		w.expect(owner, 8, 0)
		w.expectAgents(3, 1)
	})
}

func TestFrameworkThatDeclinesPackedAgentsGetsOthers(t *testing.T) {
	forSeeds(t, "", func(w *lendWorld, _, team *lendTeam) {
		for range 2 {
			w.startOne(team)
		}
		w.guarantee("owner", "gpus:22", "", "") // the team can get 8 more GPUs, but the agent with its tasks has only 6 free
		w.want(team, 1, eightGPUs)
		for range 30 {
			for _, p := range w.allocate() {
				if p.Resources.Amount("gpus").Float() == 8 {
					return
				}
				w.recover(p, p.Resources, nil)
			}
			w.now = w.now.Add(time.Second)
		}
		w.Error("no whole agent was offered in 30 seconds")
	})
}
