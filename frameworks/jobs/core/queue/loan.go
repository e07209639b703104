package queue

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// TakenBack is the message of an instance that has lost its borrowed resources.
const TakenBack = "the room that it borrowed was taken back"

// joinLoans merges each borrowed offer into the same agent's ordinary offer, if the agent has one.
func (q *Queue) joinLoans() {
	if !slices.ContainsFunc(q.offers, onlyLoan) {
		return
	}
	ordinary := map[string]*placement.Site{}
	for _, s := range q.offers {
		if s.LoanOffer == "" && s.Room.Amounts != (fleet.Amounts{}) { // an offer for another role has an empty Room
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

// withLoans calls place exactly once. If the job is preemptible, each site's Room includes its borrowed resources during the call.
func withLoans(s *job.Spec, sites []*placement.Site, place func()) {
	if !placement.WithLoans(loansFor(s, sites), place) {
		place()
	}
}

// loansFor returns the sites whose borrowed offers a job may use. If a job has init steps, the master looks only at the first
// step to decide whether the job borrows. That step requests the GPUs. So such a job can borrow only where the ordinary offer
// can't run its first step, because the offer has too few GPUs or no CPUs.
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

// GPUUsers returns the agents on which the team's instances use GPUs.
func GPUUsers(c *cache.Cache) (users placement.GPUUsers) {
	for _, i := range c.Instances {
		users.Add(i, c.Jobs[i.Job].TaskOf(i))
	}
	return users
}
