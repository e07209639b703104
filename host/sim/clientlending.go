package sim

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/lending"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

type part uint8

const (
	noPart          part = iota // this simulation run has no lending
	requestingOwner             // an owner that reports its needs with REQUEST calls
	silentOwner                 // an owner that only suppresses and revives offers, as Spark does
	awareBorrower
	unawareBorrower
)

func (p part) owns() bool    { return p == requestingOwner || p == silentOwner }
func (p part) borrows() bool { return p == awareBorrower || p == unawareBorrower }

// pieceCPUs is the usual size of a piece. A request asks for a number of equal pieces, each enough for one task.
const pieceCPUs resource.Scalar = 500

// demand is what an owner wants to run.
type demand struct {
	cpus resource.Scalar
	// piece is the number of cpus in each piece of the owner's request.
	piece resource.Scalar
	// unused makes the owner decline the offers that it has asked for.
	unused bool
	// tasks maps each task that was launched for the demand to its cpus.
	tasks map[*task]resource.Scalar
	// announced is the number of missing cpus that the owner last reported to the master, or -1.
	announced resource.Scalar
}

// missing returns how many of the wanted cpus the owner's tasks don't cover yet.
func (d *demand) missing() resource.Scalar {
	missing := d.cpus
	for t, cpus := range d.tasks {
		if !t.ended && exists(t.state) {
			missing -= cpus
		}
	}
	return max(missing, 0)
}

func (s *client) choosePart() {
	if s.n == 0 {
		s.part = []part{requestingOwner, requestingOwner, silentOwner}[s.w.rng.IntN(3)]
		s.want(0)
	} else {
		s.part = []part{awareBorrower, unawareBorrower}[s.w.rng.IntN(2)]
	}
}

func (s *client) chooseRoles() []string {
	switch {
	case s.part.owns():
		return []string{ownerRole}
	case s.part.borrows():
		return borrowerRoles[s.w.rng.IntN(len(borrowerRoles))]
	}
	return roleSets[s.w.rng.IntN(len(roleSets))]
}

func trueLabel(key string) *mesos.Labels {
	return &mesos.Labels{Labels: []*mesos.Label{{Key: &key, Value: new("true")}}}
}

// changeDemand sometimes changes an owner's demand at random. It then tells the master what the owner is missing.
func (s *client) changeDemand() {
	switch n := s.w.rng.IntN(100); {
	case s.w.now < time.Second: // ask for nothing yet, so that the borrowers can launch first
	case s.demand.cpus == 0 && n < 60:
		s.want(pieceCPUs * resource.Scalar(1+s.w.rng.IntN(2*int(s.w.lending.guarantee))))
		s.demand.unused = s.w.chance(0.1)
	case n < 10 || s.demand.missing() == 0 && n < 60:
		for _, t := range s.owner.open() {
			s.killTask(t)
		}
		s.want(0)
	case n < 15:
		s.want(100 * pieceCPUs) // more than the cluster can ever fit
	}
	s.announce()
}

func (s *client) want(cpus resource.Scalar) {
	s.demand = demand{cpus: cpus, piece: pieceCPUs, tasks: map[*task]resource.Scalar{}, announced: -1}
}

// announce tells the master how many cpus an owner still needs, if that number has changed.
func (s *client) announce() {
	missing, before := s.demand.missing(), s.demand.announced
	if missing == before || !s.subscribed {
		return
	}
	s.demand.announced = missing
	if s.part == requestingOwner {
		s.request(int(missing/s.demand.piece), s.demand.piece)
	}
	switch {
	case missing > 0 && before <= 0:
		s.revive()
	case missing == 0 && s.part == silentOwner:
		s.suppressed = true
		s.call(&scheduler.Call{Type: scheduler.Call_SUPPRESS.Enum(), Suppress: &scheduler.Call_Suppress{}})
	}
}

func (s *client) revive() {
	s.suppressed = false
	s.call(&scheduler.Call{Type: scheduler.Call_REVIVE.Enum(), Revive: &scheduler.Call_Revive{}})
}

// request sends a REQUEST call for a number of pieces, each with the given cpus. Asking for 0 pieces withdraws the request.
func (s *client) request(pieces int, cpus resource.Scalar) {
	need := cpusAndMemory(cpus).Allocate(s.roles()[0])
	one := &mesos.Request{Resources: wire.ToMesos(need, wire.Format{AllocationInfo: true})}
	request := &scheduler.Call_Request{}
	for range pieces {
		request.Requests = append(request.Requests, one)
	}
	s.call(&scheduler.Call{Type: scheduler.Call_REQUEST.Enum(), Request: request})
}

func cpusAndMemory(cpus resource.Scalar) resource.Resources {
	memory := resource.Resource{Name: "mem", Scalar: 32_000}
	return sum(resource.Resources{}, resource.Resource{Name: "cpus", Scalar: cpus}, memory)
}

// playPart answers one agent's offers according to the client's part in the scenario. It returns false if the answer should be random.
func (s *client) playPart(group []*mesos.Offer) bool {
	if s.part == noPart {
		return false
	}
	switch stage := s.w.lending.stage; {
	case stage == stageFaults && s.w.calm:
		return false
	case s.part.owns():
		s.useForDemand(group)
	case stage == stageContest && s.n == 1:
		s.fill(group)
	case stage == stageReclaim,
		stage == stageFaults && slices.ContainsFunc(group, lending.IsBorrowed) && s.w.chance(0.4):
		s.borrowAll(group)
	default:
		return false
	}
	return true
}

// useForDemand launches as much of an owner's demand as fits into the given offers, which are all for one agent.
func (s *client) useForDemand(group []*mesos.Offer) {
	cpus := min(offeredCPUs(group), s.demand.missing())
	if s.part == requestingOwner {
		cpus -= cpus % s.demand.piece
	}
	switch {
	case s.demand.missing() == 0:
		s.decline(group, 3600)
	case cpus == 0 || s.demand.unused:
		s.decline(group, 2)
	default:
		if t := s.launchService(group, cpus); t != nil {
			s.demand.tasks[t] = cpus
			s.announce()
		}
	}
}

// borrowAll launches a task on each borrowed offer that has room for one.
func (s *client) borrowAll(group []*mesos.Offer) {
	for _, o := range group {
		one := []*mesos.Offer{o}
		cpus := min(offeredCPUs(one), pieceCPUs*resource.Scalar(2+s.w.rng.IntN(4)))
		if lending.IsBorrowed(o) && cpus > 0 {
			s.launchService(one, cpus)
		} else {
			s.decline(one, 3600)
		}
	}
}

// offeredCPUs returns the unreserved cpus of some offers, or 0 if they lack the memory for a task.
func offeredCPUs(group []*mesos.Offer) resource.Scalar {
	all := resource.Sum(group, func(o **mesos.Offer) resource.Resources {
		r, _ := wire.FromMesos((*o).GetResources()) // can't fail: the master encoded these resources
		return r.Unallocate()
	})
	return usableCPUs(all)
}

func usableCPUs(r resource.Resources) resource.Scalar {
	if !r.Contains(cpusAndMemory(0)) {
		return 0
	}
	return plainCPUs(r)
}

// launchService launches one valid task that runs until it's killed. It returns nil if the client isn't subscribed.
func (s *client) launchService(group []*mesos.Offer, cpus resource.Scalar) *task {
	info := s.task(group[0].GetAgentId(), cpusAndMemory(cpus).Allocate(s.roleOf(group[0])))
	info.MaxCompletionTime, info.HealthCheck, info.Check = nil, nil, nil
	if s.part == awareBorrower {
		info.Labels = trueLabel(lending.PreemptibleLabel)
	}
	tasks := []*mesos.TaskInfo{info}
	if !s.call(&scheduler.Call{Type: scheduler.Call_ACCEPT.Enum(), Accept: &scheduler.Call_Accept{
		OfferIds: ids(group), Filters: filters(0), Operations: []*mesos.Offer_Operation{s.launch(nil, tasks)},
	}}) {
		return nil
	}
	s.w.ledger.askedAll(s.owner, nil, tasks)
	s.owner.allowBorrowing(group, tasks)
	t := s.owner.byID[info.GetTaskId().GetValue()]
	t.service = true
	return t
}

// answerNotice does one of three things at random: it kills some borrowing tasks and answers, only answers, or ignores the notice.
func (s *client) answerNotice(o *mesos.InverseOffer) {
	switch n := s.w.rng.IntN(3); {
	case s.part == unawareBorrower || n == 0:
		s.w.cover.hit("outcome", "notice missed")
		return
	case n == 1:
		for _, t := range s.owner.open() {
			if t.borrows && t.agent == o.GetAgentId().GetValue() && s.w.chance(0.7) {
				s.w.cover.hit("outcome", "notice obeyed")
				s.killTask(t)
			}
		}
	}
	s.answerInverse(o)
}
