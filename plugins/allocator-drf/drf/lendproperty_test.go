package drf

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// lendRun is a random test run on a cluster with 24 GPUs. Four roles have guarantees, and two more roles only borrow.
type lendRun struct {
	*lendWorld
	random    *rand.Rand
	owners    []*lendTeam
	borrowers []*lendTeam
	noticed   map[*lendTask]time.Time // when a preemption notice first applied to each task
}

func newLendRun(t *testing.T, seed uint64) *lendRun {
	t.Helper()
	r := &lendRun{
		lendWorld: newLendWorld(newWorld(t, func(c *Config) { c.Seed = seed })), random: rand.New(rand.NewPCG(seed, 0)), noticed: map[*lendTask]time.Time{},
	}
	r.addAgents(6, gpuAgent)
	r.guarantee("eng", "gpus:12", []string{"", "gpus:12", "gpus:14"}[r.random.IntN(3)], r.gpus(0, 4))
	for _, role := range []string{"eng/a", "eng/b", "lab"} {
		r.guarantee(role, r.gpus(2, 6), "", r.gpus(0, 8))
	}
	r.setTerms("spark", lending.RoleTerms{Borrow: true})
	r.owners = []*lendTeam{r.owner("eng/a"), r.owner("lab")}
	r.borrowers = []*lendTeam{r.team("eng/b", allocator.BorrowingWanted), r.team("batch", allocator.BorrowingWanted), r.team("spark", allocator.BorrowingUnaware)}
	return r
}

func (r *lendRun) gpus(least, most int) string {
	return fmt.Sprint("gpus:", least+r.random.IntN(most-least+1))
}

// wantOnly is like want, but first withdraws the framework's request.
func (r *lendRun) wantOnly(t *lendTeam, n int, resources string) {
	if t.requested {
		r.request(t, 0, "")
		t.requested = false
	}
	r.want(t, n, resources)
}

func (r *lendRun) step() {
	task := "cpus:1;mem:100;" + r.gpus(1, 2)
	switch n := r.random.IntN(20); {
	case n < 5:
		r.wantOnly(r.borrowers[r.random.IntN(3)], r.random.IntN(12), task)
	case n < 9:
		r.request(r.owners[r.random.IntN(2)], r.random.IntN(5), task)
	case n < 15 && len(r.tasks) > 0:
		r.end(r.tasks[r.random.IntN(len(r.tasks))])
	case n == 17:
		r.request(r.borrowers[r.random.IntN(3)], r.random.IntN(5), task)
	case n == 15:
		r.restart()
	case n == 16:
		team := r.borrowers[r.random.IntN(3)]
		team.holds = !team.holds
	}
	for range 1 + r.random.IntN(4) {
		r.run(1)
		r.checkRules()
		r.checkNotices()
	}
}

// account sums up a role's GPUs. It's computed from the test's own records, independently of the allocator.
type account struct{ used, missing, firm, reclaimable int64 }

// accountOf returns the account of a role and its descendants. The empty role stands for the cluster.
func (r *lendRun) accountOf(role string) (sum account) {
	count := func(team string, gpus resource.Scalar, borrowed bool) {
		if _, own := r.quotas[team]; own && team != role || !own && role != "" {
			return
		}
		if sum.used += int64(gpus); borrowed {
			sum.reclaimable += int64(gpus)
		}
	}
	for _, t := range r.tasks {
		count(t.team.ID, t.resources.Amount("gpus"), t.borrowed)
	}
	for _, p := range r.offers {
		count(p.Role, p.Resources.Amount("gpus"), p.Borrowed)
	}
	for other := range r.quotas {
		if parent, _ := resource.ParentRole(other); parent == role {
			kid := r.accountOf(other)
			sum = account{sum.used + kid.used, sum.missing + kid.missing, sum.firm + kid.firm, sum.reclaimable + kid.reclaimable}
		}
	}
	if limit, limited := r.quotas[role].Limits.Get("gpus").Value(); limited {
		r.checkPool(role, int64(limit), sum)
	}
	excess := sum.used + sum.missing - int64(r.quotas[role].Guarantees.Get("gpus"))
	sum.missing += max(-excess, 0)
	sum.firm += max(-excess-int64(1000*r.terms[role].Lend["gpus"]), 0)
	sum.reclaimable = min(sum.reclaimable, max(excess, 0))
	return sum
}

func (r *lendRun) checkRules() { r.checkPool("the cluster", 24_000, r.accountOf("")) }

// checkPool checks the two rules in quota/lending.go.
func (r *lendRun) checkPool(name string, size int64, a account) {
	if free := size - a.used; free+a.reclaimable < a.missing || free < 0 {
		r.Fatalf("after %s, the guarantees in %s can't be met: %+v of %d", r.now.Sub(start), name, a, size)
	} else if free < a.firm {
		r.Fatalf("after %s, what isn't lent isn't free in %s: %+v of %d", r.now.Sub(start), name, a, size)
	}
}

// checkNotices checks that a task is preempted only after its framework has had a notice on that agent for the full notice period.
func (r *lendRun) checkNotices() {
	for _, t := range r.ended {
		if first, found := r.noticed[t]; !found || r.now.Sub(first) < 9*time.Second { // not 10: the test checks only once a second
			r.Fatalf("task %s was ended at %s, with a notice since %s", t.id, r.now, first)
		}
	}
	r.ended = nil
	maps.DeleteFunc(r.noticed, func(t *lendTask, _ time.Time) bool { return len(r.notices[noticeKey{t.team.ID, t.agent}].Tasks) == 0 })
	for _, t := range r.tasks {
		if _, found := r.noticed[t]; !found && len(r.notices[noticeKey{t.team.ID, t.agent}].Tasks) > 0 {
			r.noticed[t] = r.now
		}
	}
}

// checkRecall makes both owners request the rest of their guarantees. They must get the GPUs in time, and no extra tasks may be preempted.
func (r *lendRun) checkRecall() {
	for _, team := range r.teams {
		team.holds = false
		r.request(team, 0, "")
	}
	r.run(130) // wait out the back-offs caused by requests whose offers went unused
	r.wantOnly(r.borrowers[1], 100, gpuTask)
	r.run(25)
	r.expectTaken(0, len(r.ended))
	r.ended = nil
	var asked int64
	for _, owner := range r.owners {
		missing := r.accountOf(owner.ID).missing / 1000
		r.request(owner, int(missing), gpuTask)
		asked += missing
	}
	r.run(12)
	for _, owner := range r.owners {
		if len(owner.wants) > 0 {
			r.Fatalf("%s still waits for %d GPUs: %+v", owner.ID, len(owner.wants), r.share(owner.ID))
		}
	}
	if r.expectTaken(0, len(r.ended)); int64(len(r.ended)) > asked {
		r.Fatalf("%d tasks were ended for %d GPUs", len(r.ended), asked)
	}
	r.checkRules()
}

// checkEmpty ends everything, and checks that the allocator's sums return to where they began.
func (r *lendRun) checkEmpty() {
	for _, team := range r.teams {
		r.update(allocator.FrameworkRemoved{ID: team.ID})
		for _, m := range r.machines {
			r.settle(team.ID, m.ID, resource.Resources{}, nil)
		}
	}
	for _, t := range slices.Clone(r.tasks) {
		r.end(t)
	}
	r.run(2)
	q, a, gpus := r.a.cluster.Quotas, r.accountOf(""), r.a.cluster.Names.Of("gpus")
	got := []int64{q.Headroom.Get(gpus), q.Required.Get(gpus),
		q.Pool.Lendable.Get(gpus), q.Pool.Awaited.Get(gpus), q.Pool.Reclaimable.Get(gpus)}
	want := []int64{24_000, a.missing, a.missing - a.firm, 0, 0}
	if !slices.Equal(got, want) || r.a.cluster.BorrowingTasks != 0 || len(r.notices) > 0 {
		r.Fatalf("got the sums %v, %d loans and the notices %v, want %v and nothing else", got, r.a.cluster.BorrowingTasks, r.notices, want)
	}
}

func TestLendingKeepsItsRules(t *testing.T) {
	t.Parallel()
	for seed := range uint64(30) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := newLendRun(t, seed)
			r.offered = func(p allocator.Allocation) {
				if p.Borrowed && slices.ContainsFunc(r.owners, func(o *lendTeam) bool { return o.ID == p.Framework }) {
					t.Fatalf("%s got a borrowed offer that it doesn't want", p.Framework)
				}
				r.checkRules()
			}
			for range 60 {
				r.step()
			}
			r.checkRecall()
			r.checkEmpty()
		})
	}
}
