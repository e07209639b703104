package placement

import (
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Loan is an offer of resources borrowed from another role. Only preemptible jobs may use it. A loan might have nothing
// but GPUs, so it's combined with the agent's ordinary offer.
type Loan struct {
	// Room is what is left of the offer.
	Room fleet.Room
	// open is set while the site's Room includes the loan.
	open bool
}

// Join adds the other site's loan to s, which must not have a loan yet.
func (s *Site) Join(other *Site) {
	s.LoanOffer, s.Loan = other.LoanOffer, other.Loan
	if s.Room.Amounts[fleet.Ports] > 0 { // a fleet.Room holds only one set of ports, so ignore the loan's ports
		s.Loan.Room.Amounts[fleet.Ports] = 0
	}
}

// WithLoans calls place with each site's loan added to its room. If no site has a loan, it returns false and doesn't call place.
func WithLoans(sites []*Site, place func()) bool {
	var opened []*Site
	for _, s := range sites {
		if s.LoanOffer == "" {
			continue
		}
		if s.Loan.Room.Amounts[fleet.Ports] > 0 {
			s.Room.Ports = s.Loan.Room.Ports
		}
		s.Room.Amounts, s.Loan.open, opened = s.Room.Amounts.Plus(s.Loan.Room.Amounts), true, append(opened, s)
	}
	if len(opened) > 0 {
		place()
	}
	for _, s := range opened {
		s.Room.Amounts, s.Loan.open = s.Room.Amounts.Minus(s.Loan.Room.Amounts), false
	}
	return len(opened) > 0
}

// OnlyLends reports whether all of the site's CPUs and memory are borrowed. Image pulls never borrow, so they can't run on such a site.
func (s *Site) OnlyLends() bool {
	own := s.Room.Amounts.Minus(s.Loan.Room.Amounts)
	return s.Loan.open && own[0] == 0 && own[fleet.Mem] == 0
}

// Borrow reports whether a task needs the site's loan, and if so, charges the task to the loan. Call it before
// Room.Take. As in the master, a task borrows if it doesn't fit into the ordinary offer.
func (s *Site) Borrow(n *fleet.Need) bool {
	if !s.Loan.open || s.Room.Amounts.Minus(s.Loan.Room.Amounts).Covers(n.Amounts) {
		return false
	}
	s.Loan.Room.Amounts = s.Loan.Room.Amounts.Minus(n.Amounts)
	return true
}

// GPUUsers records the agents on which the team's instances use GPUs. The zero value is empty.
type GPUUsers struct{ borrowing, ordinary map[string]bool }

// Add records an instance's agent if the instance uses a GPU.
func (u *GPUUsers) Add(i *job.Instance, t *job.Task) {
	if t.GPUs == 0 && t.GPUFraction == 0 {
		return
	}
	if u.borrowing == nil {
		u.borrowing, u.ordinary = map[string]bool{}, map[string]bool{}
	}
	if i.GPU.Borrowed || i.Borrowed && t.GPUs > 0 {
		u.borrowing[i.Agent] = true
	} else {
		u.ordinary[i.Agent] = true
	}
}

// mixes reports whether placing an instance would put borrowed and non-borrowed GPUs on one machine. That would keep the lender
// from reclaiming the whole machine. If the candidate's Room currently includes a loan, the instance is assumed to borrow.
func (p *Placer) mixes(at *Candidate) bool {
	switch {
	case at.Room.Cost(p.need)[fleet.GPUs] == 0:
		return false
	case at.Loan.open:
		return p.gpuUsers.ordinary[at.Agent.ID]
	default:
		return p.gpuUsers.borrowing[at.Agent.ID]
	}
}
