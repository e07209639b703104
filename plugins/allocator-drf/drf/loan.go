package drf

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// lendingState is what the allocator knows about borrowed resources, besides each agent's loans and the quotas' balances.
type lendingState struct {
	tasks    int    // number of loans that are tasks
	borrowed vector // what these tasks use

	changed     bool          // something has happened since the last plan
	planned     time.Time     // when it was last decided what to take back
	wake        time.Time     // when to decide again even if nothing happens, or zero
	pause       time.Duration // until the next plan, at least
	owners      []*owner      // of that plan
	pauses      map[tenant]recallPause
	named       []*loan // the tasks that are being taken back
	sent        map[noticeKey]allocator.Notice
	notices     []allocator.Notice // for the next calls of TakeBack
	rescissions []allocator.Rescission
}

func newLendingState(pauses map[tenant]recallPause) lendingState {
	if pauses == nil {
		pauses = map[tenant]recallPause{}
	}
	return lendingState{pauses: pauses, sent: map[noticeKey]allocator.Notice{}}
}

// loan is a task that borrows, or all borrowed offers that a framework has on an agent in one role. It's part of the framework's use.
type loan struct {
	loanKey
	agent   *agent
	amounts vector // of the resources that are neither reserved nor revocable
	since   time.Time
	recall  *recall // nil unless the task is being taken back
}

// loanKey identifies a loan on an agent.
type loanKey struct {
	framework, role string
	task            string // empty for offers
}

// applyLending applies an update about borrowed resources. Unknown agents and tasks are ignored: at worst, less is taken back.
func (a *Allocator) applyLending(u allocator.Update) {
	switch u := u.(type) {
	case allocator.Borrowed:
		a.taskBorrowed(u)
	case allocator.Returned:
		a.taskReturned(a.agents[u.Agent], u.Framework, u.Task)
	case allocator.BorrowedOffer:
		for role, r := range u.Resources.ByAllocationRole {
			a.changeOffers(a.agents[u.Agent], loanKey{framework: u.Framework, role: role}, r, 1)
		}
	case allocator.OfferSettled:
		for role, r := range u.Resources.ByAllocationRole {
			a.changeOffers(a.agents[u.Agent], loanKey{framework: u.Framework, role: role}, r, -1)
		}
	case allocator.Noticed:
		a.adoptNotice(u.Notice)
	}
}

// lendableAmounts returns the amounts of the resources that are neither reserved nor revocable.
func (a *Allocator) lendableAmounts(r resource.Resources) (v vector) {
	for x := range r.All() {
		if counted(&x) && ownerOf(&x) == "" {
			v.add(a.names.of(x.Name), int64(x.Scalar))
		}
	}
	return v
}

func (a *Allocator) taskBorrowed(u allocator.Borrowed) {
	ag, roles := a.agents[u.Agent], u.Resources.AllocationRoles()
	if ag == nil || len(roles) == 0 || u.Task == "" {
		return
	}
	l := ag.borrowingTask(u.Framework, u.Task)
	if l == nil {
		l = &loan{loanKey: loanKey{u.Framework, roles[0], u.Task}, agent: ag, since: u.Since}
		ag.loans = append(ag.loans, l)
		a.lending.tasks++
	}
	a.quotas.countLoan(ag, l, -1) // a known task keeps its notice, but has other amounts
	a.lending.borrowed.addAll(l.amounts, -1)
	l.amounts = a.lendableAmounts(u.Resources)
	a.quotas.countLoan(ag, l, 1)
	a.lending.borrowed.addAll(l.amounts, 1)
	a.releaseHeld() // after a failover, there may be more room for ordinary offers now
}

func (a *Allocator) taskReturned(ag *agent, framework, task string) {
	if l := ag.borrowingTask(framework, task); l != nil {
		a.quotas.countLoan(ag, l, -1)
		ag.loans = shrunk(slices.DeleteFunc(ag.loans, func(other *loan) bool { return other == l }))
		a.lending.forget(l)
	}
}

// forget takes a loan that has ended out of the sums.
func (s *lendingState) forget(l *loan) {
	if l.task != "" {
		s.tasks--
		s.borrowed.addAll(l.amounts, -1)
		l.recall = nil
	}
}

// forgetLoans ends the loans on an agent that has been removed.
func (s *lendingState) forgetLoans(ag *agent) {
	for _, l := range ag.loans {
		s.forget(l)
	}
	ag.loans = nil
}

// borrowingTask returns the loan of a task, or nil. The agent may be nil.
func (a *agent) borrowingTask(framework, task string) *loan {
	if a == nil || task == "" {
		return nil
	}
	for _, l := range a.loans {
		if l.task == task && l.framework == framework {
			return l
		}
	}
	return nil
}

// borrowedOffersOf returns how much of the agent is in the client's borrowed offers.
func (a *agent) borrowedOffersOf(c *client) vector {
	for _, l := range a.loans {
		if l.loanKey == c.offersKey() {
			return l.amounts
		}
	}
	return nil
}

// changeOffers adds resources to a framework's borrowed offers, or subtracts them if sign is -1. The agent may be nil.
func (a *Allocator) changeOffers(ag *agent, key loanKey, r resource.Resources, sign int64) {
	if ag == nil || ag.gone {
		return
	}
	i := slices.IndexFunc(ag.loans, func(l *loan) bool { return l.loanKey == key })
	if i < 0 {
		i, ag.loans = len(ag.loans), append(ag.loans, &loan{loanKey: key, agent: ag})
	}
	l := ag.loans[i]
	a.quotas.countLoan(ag, l, -1)
	for x := range r.All() {
		if counted(&x) && ownerOf(&x) == "" {
			name := a.names.of(x.Name)
			l.amounts.add(name, max(sign*int64(x.Scalar), -l.amounts.get(name)))
		}
	}
	a.quotas.countLoan(ag, l, 1)
	if l.amounts.isZero() {
		ag.loans = slices.Delete(ag.loans, i, i+1)
	}
}

// offersKey identifies the loan that has the client's borrowed offers.
func (c *client) offersKey() loanKey { return loanKey{framework: c.framework.ID, role: c.role} }

// answerBorrowed handles the answer to a proposal, if that was a borrowed one.
func (a *Allocator) answerBorrowed(p proposal, answer allocator.Answer) {
	switch {
	case p.lentOn == nil:
	case !answer.Accepted():
		a.changeOffers(p.lentOn, p.client.offersKey(), p.resources, -1)
	case p.lentOn.gone: // and it has come back
		a.changeOffers(a.agents[p.lentOn.ID], p.client.offersKey(), p.resources, 1)
	}
}
