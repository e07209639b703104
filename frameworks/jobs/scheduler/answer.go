package scheduler

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func (s *session) answer(answers []placement.Answer) {
	for _, a := range answers {
		offers := []string{a.Offer, a.LoanOffer}
		if !a.Again && !slices.ContainsFunc(a.Launches, borrows) && a.LoanOffer != "" {
			offers, s.unwanted[a.LoanOffer] = offers[:1], true
		}
		var ids []*mesos.OfferID
		var offered resource.Resources
		for _, id := range offers {
			if id != "" {
				offered, _ = s.offers[id].Add(offered) // they are parts of one agent
				ids = append(ids, &mesos.OfferID{Value: &id})
			}
		}
		delete(s.offers, a.Offer)
		delete(s.offers, a.LoanOffer)
		switch ops := s.operations(a, offered); {
		case len(ids) == 0:
		case len(ops) == 0 && a.Again:
			s.framework.Accept(ids, 0)
		case len(ops) == 0:
			s.unwanted[a.Offer] = true
		case len(a.Launches) == 0: // if the master denies the operations, don't repeat them at once
			s.framework.Accept(ids, time.Second, ops...)
		default:
			s.framework.Accept(ids, 0, ops...)
		}
	}
}

func borrows(l placement.Launch) bool { return l.Instance.Borrowed }

// launchOrder puts the tasks that borrow last, and keeps each part of a borrowed GPU after its holder.
func launchOrder(l placement.Launch) int { return step.Rank(borrows(l) || l.Instance.GPU.Borrowed) }

// operations returns what an answer does with the offered resources. Borrowers come last, so that they leave the ordinary offer to the others.
func (s *session) operations(a placement.Answer, left resource.Resources) (ops []*mesos.Offer_Operation) {
	for _, reservation := range a.Release {
		ops = append(ops, giveUp(s.team.inPool(left, reservation))...)
	}
	slices.SortStableFunc(a.Launches, func(x, y placement.Launch) int { return launchOrder(x) - launchOrder(y) })
	var tasks []*mesos.TaskInfo
	flush := func() {
		if len(tasks) > 0 {
			ops, tasks = append(ops, framework.Launch(tasks...)), nil
		}
	}
	for _, l := range a.Launches {
		used, first, rest := s.team.take(left, l)
		if ops, left = append(ops, first...), rest; len(l.Instance.Containers) == 0 {
			tasks = append(tasks, s.team.describeTask(s.team.withRank(l), used))
		} else {
			if borrows(l) {
				flush()
			}
			ops = append(ops, s.team.launchGroups(l, used)...)
		}
		s.backlog.add(l)
	}
	flush()
	return ops
}
