package cluster

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/quota"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Loan holds the resources of one borrowing task, or of a client's borrowed offers on one agent. The client's Use includes them.
type Loan struct {
	LoanKey
	Agent      *Agent
	Amounts    vector.Vector // only resources that are neither reserved nor revocable
	Since      time.Time
	Preemption *Preemption // nil unless the task is being taken back
}

// LoanKey identifies a loan on an agent.
type LoanKey struct {
	Framework, Role string
	Task            string // empty for offers
}

// AddLoan adds or updates a borrowing task's loan. It ignores unknown agents, which at worst means that the task is never preempted.
func (st *State) AddLoan(u allocator.Borrowed) {
	ag, roles := st.Agents[u.Agent], u.Resources.AllocationRoles()
	if ag == nil || len(roles) == 0 || u.Task == "" {
		return
	}
	l := ag.BorrowingTask(u.Framework, u.Task)
	if l == nil {
		l = &Loan{LoanKey: LoanKey{u.Framework, roles[0], u.Task}, Agent: ag, Since: u.Since}
		ag.Loans = append(ag.Loans, l)
		st.BorrowingTasks++
	}
	st.Quotas.CountLoan(&ag.Agent, l.Role, l.Amounts, -1) // update an existing loan in place, so that it keeps its notice
	st.borrowed.AddAll(l.Amounts, -1)
	l.Amounts = st.Names.Lendable(u.Resources)
	st.Quotas.CountLoan(&ag.Agent, l.Role, l.Amounts, 1)
	st.borrowed.AddAll(l.Amounts, 1)
	st.ReleaseHeld() // after a failover, a newly reported loan means that more can be taken back, so more ordinary offers may be possible
}

// RemoveLoan records that a task no longer borrows. The agent may be nil.
func (st *State) RemoveLoan(ag *Agent, framework, task string) {
	if l := ag.BorrowingTask(framework, task); l != nil {
		st.Quotas.CountLoan(&ag.Agent, l.Role, l.Amounts, -1)
		ag.Loans = vector.Shrunk(slices.DeleteFunc(ag.Loans, func(other *Loan) bool { return other == l }))
		st.forgetLoan(l)
	}
}

// forgetLoan removes an ended loan from the totals for borrowing tasks.
func (st *State) forgetLoan(l *Loan) {
	if l.Task != "" {
		st.BorrowingTasks--
		st.borrowed.AddAll(l.Amounts, -1)
		l.Preemption = nil
	}
}

func (st *State) forgetLoans(ag *Agent) {
	for _, l := range ag.Loans {
		st.forgetLoan(l)
	}
	ag.Loans = nil
}

// BorrowingTask returns the loan of a task, or nil. The agent may be nil.
func (a *Agent) BorrowingTask(framework, task string) *Loan {
	if a == nil || task == "" {
		return nil
	}
	for _, l := range a.Loans {
		if l.Task == task && l.Framework == framework {
			return l
		}
	}
	return nil
}

// BorrowedOffersOf returns how much of the agent is in the client's borrowed offers.
func (a *Agent) BorrowedOffersOf(c *Client) vector.Vector {
	for _, l := range a.Loans {
		if l.LoanKey == c.offersKey() {
			return l.Amounts
		}
	}
	return nil
}

// CountBorrowedOffer adds resources to a framework's borrowed offers, or subtracts them if sign is -1. The agent may be nil.
func (st *State) CountBorrowedOffer(ag *Agent, key LoanKey, r resource.Resources, sign int64) {
	if ag == nil || ag.Gone {
		return
	}
	i := slices.IndexFunc(ag.Loans, func(l *Loan) bool { return l.LoanKey == key })
	if i < 0 {
		i, ag.Loans = len(ag.Loans), append(ag.Loans, &Loan{LoanKey: key, Agent: ag})
	}
	l := ag.Loans[i]
	st.Quotas.CountLoan(&ag.Agent, l.Role, l.Amounts, -1)
	for x := range r.All() {
		if vector.Counted(&x) && vector.ReservedFor(&x) == "" {
			name := st.Names.Of(x.Name)
			l.Amounts.Add(name, max(sign*int64(x.Scalar), -l.Amounts.Get(name)))
		}
	}
	st.Quotas.CountLoan(&ag.Agent, l.Role, l.Amounts, 1)
	if l.Amounts.IsZero() {
		ag.Loans = slices.Delete(ag.Loans, i, i+1)
	}
}

func (c *Client) offersKey() LoanKey { return LoanKey{Framework: c.Framework.ID, Role: c.Role} }

// answerBorrowed updates the loans once the host has accepted or refused a borrowed offer.
func (st *State) answerBorrowed(p proposal, answer allocator.Answer) {
	switch {
	case p.lentOn == nil:
	case !answer.Accepted():
		st.CountBorrowedOffer(p.lentOn, p.client.offersKey(), p.resources, -1)
	case p.lentOn.Gone: // the agent was removed and has registered again, so count the offer on the new Agent
		st.CountBorrowedOffer(st.Agents[p.lentOn.ID], p.client.offersKey(), p.resources, 1)
	}
}

// Preemption says when a borrowing task has to end, and which role needs its resources.
type Preemption struct {
	Owner    string // the role that needs the resources
	Deadline time.Time
	Needed   vector.Vector // the part of the task's resources that the owner needs
}

// activity counts the signs that a client wants resources: subscribing, reviving and launching tasks. If the counts haven't
// changed since the client last declined an offer, the client doesn't need its guaranteed resources back from borrowers.
type activity struct {
	known      bool
	generation uint64
	launched   int64
}

func (c *Client) activity() activity {
	now := activity{known: true, generation: c.Generation}
	for _, amount := range c.Launched {
		now.launched += amount
	}
	return now
}

// HasDeclined reports whether the client has left an offer unused since it last subscribed, revived or launched a task.
func (c *Client) HasDeclined() bool { return c.lastDecline == c.activity() }

// noteDeclined records that a client declined a whole offer, and so doesn't need its guaranteed resources back from
// borrowers. Small offers are ignored: a busy cluster always has leftovers, and the client might accept the larger offer
// that a preemption would allow. An offer is small if it has less of a needed resource than the average borrowing task uses.
func (st *State) noteDeclined(c *Client, offer resource.Resources) {
	if c.Node.Quota != nil && st.lacksEssentials(c.Node.Quota, offer) {
		return
	}
	if st.BorrowingTasks > 0 && !c.Framework.Requested {
		for name, borrowed := range st.borrowed {
			if int64(offer.Amount(st.Names.List[name])) < min(c.Node.Quota.Unmet(name), borrowed/int64(st.BorrowingTasks)) {
				return
			}
		}
	}
	c.lastDecline = c.activity()
}

// lacksEssentials reports whether an offer has no cpus or no mem, even though the role's quota allows some. No task can
// start on such an offer, so declining it says nothing about what a framework needs.
func (st *State) lacksEssentials(one *quota.Role, offer resource.Resources) bool {
	for _, name := range [...]int{vector.CPUs, vector.Mem} {
		if offer.Amount(st.Names.List[name]) > 0 || st.Tree.Total.Get(name) == 0 {
			continue
		}
		if room, _ := st.Quotas.Room(one, "", name); room > 0 || one.Unmet(name) > 0 {
			return true
		}
	}
	return false
}
