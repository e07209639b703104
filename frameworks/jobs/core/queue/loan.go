package queue

import (
	"cmp"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// TakenBack is the message of an instance that has lost its borrowed room.
const TakenBack = "the room that it borrowed was taken back"

// joinLoans moves each borrowed offer to the ordinary offer of its agent, if there is one.
func (q *Queue) joinLoans() {
	if !slices.ContainsFunc(q.offers, onlyLoan) {
		return
	}
	ordinary := map[string]*placement.Site{}
	for _, s := range q.offers {
		if s.LoanOffer == "" && s.Room.Amounts != (fleet.Amounts{}) { // not for another role
			ordinary[s.Agent.ID] = s
		}
	}
	q.offers = slices.DeleteFunc(q.offers, func(s *placement.Site) bool {
		to := ordinary[s.Agent.ID]
		if !onlyLoan(s) || to == nil || s.Loan.Room.Amounts == (fleet.Amounts{}) {
			return false
		}
		to.Join(s)
		delete(ordinary, s.Agent.ID)
		return true
	})
}

func onlyLoan(s *placement.Site) bool { return s.Offer == "" && s.LoanOffer != "" }

// withLoans calls place for the room that a job may use. For a preemptible job, that includes borrowed room.
func withLoans(s *job.Spec, sites []*placement.Site, place func()) {
	if !placement.WithLoans(loansFor(s, sites), place) {
		place()
	}
}

// loansFor returns the sites whose loans a job may use. The master decides with an instance's first init step whether all of its tasks
// borrow. That step comes with the instance's GPUs, so it surely borrows if the ordinary offer has too few of those, or no CPUs at all.
func loansFor(s *job.Spec, sites []*placement.Site) (usable []*placement.Site) {
	if !s.Preemptible {
		return nil
	}
	for _, at := range sites {
		if room := at.Room.Amounts; at.LoanOffer != "" && (s.Task.InitSteps() == 0 || room[0] == 0 || room[fleet.GPUs].Float() < float64(s.Task.GPUs)) {
			usable = append(usable, at)
		}
	}
	return usable
}

// debt is the latest notice for an agent that the team has answered.
type debt struct {
	deadline time.Time
	amounts  fleet.Amounts
}

// GiveBack answers a notice that asks for borrowed room on an agent. It stops instances at once, so that they have all of their kill_timeout.
// Those of the jobs with the lowest priority go first, and among them the youngest. They return to the queue without using a retry.
func (q *Queue) GiveBack(offer, agent string, amounts fleet.Amounts, deadline time.Time) {
	q.Out.Vacated = append(q.Out.Vacated, offer)
	// A repeated notice may be older than the end of the instances that were stopped for it.
	if d := q.debts[agent]; d.deadline.Equal(deadline) && d.amounts.Covers(amounts) {
		return
	}
	for id, d := range q.debts {
		if q.fleet.Agents[id] == nil && d.deadline.Before(q.Now) {
			delete(q.debts, id)
		}
	}
	q.debts[agent] = debt{deadline, amounts}
	borrowers, ending := q.borrowersOn(agent)
	for _, b := range fewestFor(amounts.Minus(ending), borrowers) {
		for _, i := range b.instances {
			if job.Live(i) {
				q.cache.DismissNow(i, TakenBack)
			}
		}
	}
}

// borrower is instances that end together: a gang, or a single one.
type borrower struct {
	instances []*job.Instance
	// amounts is what those of them use that borrow on the agent, and launched is when one of those was launched.
	amounts  fleet.Amounts
	launched time.Time
	priority int
}

// borrowersOn returns who borrows on an agent, in the order in which to stop them, and what the borrowers use that are ending already.
func (q *Queue) borrowersOn(agent string) (all []*borrower, ending fleet.Amounts) {
	gangs := map[string]*borrower{}
	for _, i := range q.cache.Instances {
		if !i.Borrowed || i.Agent != agent {
			continue
		}
		e := q.cache.Jobs[i.Job]
		need := fleet.NeedOf(e.TaskOf(i)).Amounts
		switch b := gangs[i.Job]; {
		case !job.Live(i):
			ending = ending.Plus(need)
		case b != nil:
			b.amounts = b.amounts.Plus(need)
		default:
			b = &borrower{[]*job.Instance{i}, need, i.Launched, e.Spec().Priority}
			if all = append(all, b); e.VersionOf(i).Spec.Gang {
				b.instances, gangs[i.Job] = e.Instances, b
			}
		}
	}
	slices.SortFunc(all, func(a, b *borrower) int {
		return cmp.Or(a.priority-b.priority, b.launched.Compare(a.launched), cmp.Compare(b.instances[0].ID, a.instances[0].ID))
	})
	return all, ending
}

// fewestFor returns the first borrowers that cover some amounts, without those that the later ones make unnecessary.
func fewestFor(amounts fleet.Amounts, borrowers []*borrower) (chosen []*borrower) {
	var sum fleet.Amounts
	for _, b := range borrowers {
		if more := sum.Plus(b.amounts); amounts.Minus(more) != amounts.Minus(sum) {
			sum, chosen = more, append(chosen, b)
		}
	}
	for n := len(chosen) - 1; n >= 0; n-- {
		if less := sum.Minus(chosen[n].amounts); amounts.Minus(less) == amounts.Minus(sum) {
			sum, chosen = less, slices.Delete(chosen, n, n+1)
		}
	}
	return chosen
}
