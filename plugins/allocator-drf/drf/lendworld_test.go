package drf

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// lendWorld is a world with tasks, notices, and frameworks that answer their offers.
type lendWorld struct {
	*world
	quotas   map[string]allocator.Quota
	terms    map[string]lending.RoleTerms
	machines []allocator.Agent
	teams    []*lendTeam
	offers   []allocator.Allocation
	tasks    []*lendTask
	notices  map[noticeKey]allocator.Notice
	ended    []*lendTask // the tasks that were ended at a notice's deadline
	launched int
	// offered is called for each offer, after it has been added to offers.
	offered func(allocator.Allocation)
}

type noticeKey struct{ framework, agent string }

func compareNoticeKeys(a, b noticeKey) int {
	return cmp.Or(cmp.Compare(a.framework, b.framework), cmp.Compare(a.agent, b.agent))
}

// lendTeam is a framework in one role. It launches what it wants, and declines the rest.
type lendTeam struct {
	allocator.Framework
	wants     []resource.Resources
	requested bool // the framework sends requests, and launches all of its wanted tasks at once
	since     time.Time
	holds     bool // the framework holds offers without answering them
}

type lendTask struct {
	id, agent string
	team      *lendTeam
	resources resource.Resources // with the allocation role
	borrowed  bool
	since     time.Time
}

func newLendWorld(w *world) *lendWorld {
	return &lendWorld{
		world: w, quotas: map[string]allocator.Quota{}, terms: map[string]lending.RoleTerms{}, notices: map[noticeKey]allocator.Notice{},
		offered: func(allocator.Allocation) {},
	}
}

func (w *lendWorld) addAgents(n int, resources string) {
	for range n {
		w.agent(fmt.Sprint("a", len(w.machines)), resources, func(a *allocator.Agent) { w.machines = append(w.machines, *a) })
	}
}

// guarantee sets a role's quota and how much of it the role lends. Borrowers get 10 seconds' notice.
func (w *lendWorld) guarantee(role, guarantees, limits, lend string) {
	w.Helper()
	w.quotas[role] = quotaOf(w, guarantees, limits)
	w.update(allocator.QuotaChanged{Quotas: maps.Clone(w.quotas)})
	notice, amounts := 10.0, map[string]float64{}
	for name, amount := range quotaOf(w, lend, "").Guarantees.All() {
		amounts[name] = amount.Float()
	}
	w.setTerms(role, lending.RoleTerms{Lend: amounts, NoticeSeconds: &notice})
}

func (w *lendWorld) setTerms(role string, t lending.RoleTerms) {
	w.Helper()
	w.terms[role] = t
	if err := w.a.SetTerms(w.now, lending.Terms{Roles: w.terms}); err != nil {
		w.Fatal(err)
	}
}

// team adds a framework whose ID is its role.
func (w *lendWorld) team(role string, borrowing allocator.Borrowing) *lendTeam {
	t := &lendTeam{Framework: scheduler(role, role)}
	t.Borrowing, t.Capabilities.GPUResources = borrowing, true
	w.teams = append(w.teams, t)
	w.update(allocator.FrameworkAdded{Framework: t.Framework})
	return t
}

// owner adds a framework that sends requests. Its first request is empty.
func (w *lendWorld) owner(role string) *lendTeam {
	t := w.team(role, allocator.BorrowingUnwanted)
	w.request(t, 0, "")
	return t
}

// want gives a framework tasks to launch one by one.
func (w *lendWorld) want(t *lendTeam, n int, resources string) {
	t.wants = slices.Repeat([]resource.Resources{parse(w, resources)}, n)
	w.update(allocator.Revived{Framework: t.ID})
}

// request gives a framework tasks to launch all at once.
func (w *lendWorld) request(t *lendTeam, n int, resources string) {
	t.wants, t.requested, t.since = slices.Repeat([]resource.Resources{parse(w, resources)}, n), true, w.now
	w.update(t.waiting())
}

func (t *lendTeam) waiting() allocator.Waiting {
	u := allocator.Waiting{Framework: t.ID}
	if len(t.wants) > 0 {
		u.Requests = []allocator.Request{{Role: t.ID, Since: t.since, Pieces: []allocator.Piece{{Amounts: t.wants[0].Scalars(), Count: len(t.wants)}}}}
	}
	return u
}

// run lets some seconds pass.
func (w *lendWorld) run(seconds int) {
	w.Helper()
	for range 2 * seconds {
		w.now = w.now.Add(time.Second / 2)
		w.endDueTasks()
		for _, p := range w.allocate() {
			w.offers = append(w.offers, p)
			w.offered(p)
		}
		w.takeBack()
		for _, t := range w.teams {
			w.answer(t)
		}
	}
}

func (w *lendWorld) takeBack() {
	w.Helper()
	rescissions, err := w.a.Rescind(w.Context(), allocator.RescindRequest{Now: w.now, Max: 1000})
	if err != nil {
		w.Fatal(err)
	}
	for _, r := range rescissions {
		w.settle(r.Framework, r.Agent, resource.Resources{}, nil)
	}
	notices, err := w.a.TakeBack(w.Context(), allocator.TakeBackRequest{Now: w.now, Max: 1000})
	if err != nil {
		w.Fatal(err)
	}
	for _, n := range notices {
		key := noticeKey{n.Framework, n.Agent}
		if w.notices[key] = n; len(n.Tasks) == 0 {
			delete(w.notices, key)
		}
		for _, id := range n.Tasks {
			if !slices.ContainsFunc(w.tasks, func(t *lendTask) bool {
				return t.id == id && t.borrowed && t.team.ID == n.Framework && t.agent == n.Agent
			}) {
				w.Fatalf("notice %+v names a task that doesn't borrow", n)
			}
		}
	}
}

func (w *lendWorld) endDueTasks() {
	for _, t := range w.due() {
		w.ended = append(w.ended, t)
		w.end(t)
	}
}

// due returns the running tasks whose deadline has come.
func (w *lendWorld) due() []*lendTask {
	return slices.DeleteFunc(w.named(), func(t *lendTask) bool {
		return w.now.Before(w.notices[noticeKey{t.team.ID, t.agent}].Deadline)
	})
}

// named returns the running tasks that are listed in a notice.
func (w *lendWorld) named() []*lendTask {
	return slices.DeleteFunc(slices.Clone(w.tasks), func(t *lendTask) bool {
		return !slices.Contains(w.notices[noticeKey{t.team.ID, t.agent}].Tasks, t.id)
	})
}

func (w *lendWorld) end(t *lendTask) {
	w.tasks = slices.DeleteFunc(w.tasks, func(other *lendTask) bool { return other == t })
	if t.borrowed {
		w.update(allocator.Returned{Framework: t.team.ID, Agent: t.agent, Task: t.id})
	}
	w.update(w.inUse(t.team, t.agent))
	w.recover(allocator.Allocation{Framework: t.team.ID, Role: t.team.ID, Agent: t.agent}, t.resources.Unallocate(), nil)
}

func (w *lendWorld) inUse(team *lendTeam, agent string) allocator.InUse {
	u := allocator.InUse{Framework: team.ID, Agent: agent}
	for _, t := range w.tasks {
		if t.team == team && t.agent == agent {
			u.Resources = sum(w, u.Resources, t.resources)
		}
	}
	return u
}

// offersOf returns the sum of a framework's offers on an agent, and the borrowed part of it.
func (w *lendWorld) offersOf(framework, agent string) (all, borrowed resource.Resources) {
	for _, p := range w.offers {
		if p.Framework == framework && p.Agent == agent {
			if all = sum(w, all, p.Resources); p.Borrowed {
				borrowed = sum(w, borrowed, p.Resources)
			}
		}
	}
	return all, borrowed
}

// answer launches what fits into the framework's offers, and declines the rest.
func (w *lendWorld) answer(team *lendTeam) {
	if team.holds {
		return
	}
	var tasks []*lendTask
	for _, m := range w.machines {
		left, borrowed := w.offersOf(team.ID, m.ID)
		ordinary := left.Minus(borrowed)
		for len(tasks) < len(team.wants) && left.Contains(team.wants[len(tasks)]) {
			r := team.wants[len(tasks)]
			w.launched++
			tasks = append(tasks, &lendTask{
				id: fmt.Sprint("t", w.launched), agent: m.ID, team: team, resources: r.Allocate(team.ID), borrowed: !ordinary.Contains(r), since: w.now,
			})
			left, ordinary = left.Minus(r), ordinary.Minus(r)
		}
	}
	if team.requested && len(tasks) < len(team.wants) {
		tasks = nil
	}
	if team.wants = team.wants[len(tasks):]; team.requested && len(tasks) > 0 {
		w.update(team.waiting())
	}
	for _, m := range w.machines {
		var used resource.Resources
		for _, t := range tasks {
			if t.agent == m.ID {
				w.tasks, used = append(w.tasks, t), sum(w, used, t.resources.Unallocate())
				w.update(append(t.borrowing(), w.inUse(team, m.ID))...)
			}
		}
		w.settle(team.ID, m.ID, used, &allocator.Filter{Refuse: 2 * time.Second})
	}
}

func (t *lendTask) borrowing() []allocator.Update {
	if !t.borrowed {
		return nil
	}
	return []allocator.Update{allocator.Borrowed{Framework: t.team.ID, Agent: t.agent, Task: t.id, Resources: t.resources, Since: t.since}}
}

// settle removes a framework's offers on an agent, and returns the unused resources to the allocator.
func (w *lendWorld) settle(framework, agent string, used resource.Resources, filter *allocator.Filter) {
	all, borrowed := w.offersOf(framework, agent)
	w.offers = slices.DeleteFunc(w.offers, func(p allocator.Allocation) bool { return p.Framework == framework && p.Agent == agent })
	if rest := all.Minus(used); !rest.IsEmpty() {
		w.used[agent] = w.used[agent].Minus(rest)
		w.update(allocator.Recovered{Framework: framework, Agent: agent, Resources: rest.Allocate(framework), Filter: filter, Offered: time.Millisecond})
	}
	if !borrowed.IsEmpty() {
		w.update(allocator.OfferSettled{Framework: framework, Agent: agent, Resources: borrowed.Allocate(framework)})
	}
}

// restart gives the allocator a snapshot, as the host does after a crash of the plugin.
func (w *lendWorld) restart() {
	w.Helper()
	w.a.Reset()
	w.update(allocator.QuotaChanged{Quotas: maps.Clone(w.quotas)})
	for _, t := range w.teams {
		w.update(allocator.FrameworkAdded{Framework: t.Framework})
	}
	for _, m := range w.machines {
		added, after := allocator.AgentAdded{Agent: m}, []allocator.Update(nil)
		for _, t := range w.teams {
			offers, borrowed := w.offersOf(t.ID, m.ID)
			inUse := w.inUse(t, m.ID)
			added.Uses = append(added.Uses, allocator.Use{Framework: t.ID, Resources: sum(w, inUse.Resources, offers.Allocate(t.ID))})
			after = append(after, inUse, allocator.BorrowedOffer{Framework: t.ID, Agent: m.ID, Resources: borrowed.Allocate(t.ID)})
		}
		w.update(added)
		w.update(after...)
	}
	for _, t := range w.tasks {
		w.update(t.borrowing()...)
	}
	for _, t := range w.teams {
		if t.requested {
			w.update(t.waiting())
		}
	}
	for _, key := range slices.SortedFunc(maps.Keys(w.notices), compareNoticeKeys) {
		w.update(allocator.Noticed{Notice: w.notices[key]})
	}
}

// running returns how many tasks a framework has, and how many of them borrow.
func (w *lendWorld) running(team *lendTeam) (all, borrowing int) {
	for _, t := range w.tasks {
		if t.team == team {
			if all++; t.borrowed {
				borrowing++
			}
		}
	}
	return all, borrowing
}

func (w *lendWorld) expect(team *lendTeam, all, borrowing int) {
	w.Helper()
	if gotAll, gotBorrowing := w.running(team); gotAll != all || gotBorrowing != borrowing {
		w.Fatalf("%s has %d tasks, of which %d borrow; want %d and %d", team.ID, gotAll, gotBorrowing, all, borrowing)
	}
}

func (w *lendWorld) expectTaken(named, ended int) {
	w.Helper()
	if len(w.named()) != named || len(w.ended) != ended {
		w.Fatalf("%d tasks are named and %d were ended, want %d and %d; notices: %+v", len(w.named()), len(w.ended), named, ended, w.notices)
	}
}
