package placement

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// portRules says which port numbers a job must get, and which are held for other jobs.
type portRules struct {
	fleet *fleet.Fleet
	job   string
	// offered lists the preferred numbers of the ports with Port.Keep set, if a suitable agent offers them. byMachine groups them by machine.
	offered   []int
	byMachine map[fleet.Machine][]int
}

// portRulesOf returns a job's port rules. It includes the ports of unavailable agents, so that an outage doesn't change
// the job's port numbers. It collects no ports for a system job, whose instances can't move to another agent to get one.
func (ps *Placers) portRulesOf(s *job.Spec, p *Placer, rules []fleet.Rule) portRules {
	r := portRules{fleet: ps.fleet, job: s.Name}
	if !s.Task.KeepsPorts() || p.system {
		return r
	}
	r.byMachine = map[fleet.Machine][]int{}
	ps.Look(len(ps.fleet.Agents))
	for _, a := range ps.fleet.Agents {
		if fleet.Mismatch(rules, a) != "" {
			continue
		}
		for _, pool := range p.pools {
			r.add(a.Machine(), totalIn(a, pool), p.need)
		}
	}
	return r
}

func (r *portRules) add(m fleet.Machine, total *fleet.Room, n *fleet.Need) {
	if total.Lacks(n) != "" {
		return
	}
	for _, port := range n.Ports {
		if !port.Keep || !total.HasFree(port.Prefer) {
			continue
		}
		r.byMachine[m] = append(r.byMachine[m], port.Prefer)
		if !slices.Contains(r.offered, port.Prefer) {
			r.offered = append(r.offered, port.Prefer)
		}
	}
}

// offeredTo returns the numbers in portRules.offered that an index can get on the machines where its volumes let it run.
func (p *Placer) offeredTo(index int) (numbers []int) {
	if len(p.ports.offered) == 0 {
		return nil
	}
	_, pins := p.PinsOf(index)
	if pins == nil {
		return p.ports.offered
	}
	for _, m := range pins {
		numbers = append(numbers, p.ports.byMachine[m]...)
	}
	return numbers
}

// candidateAt returns the Candidate for one agent's resources. It sets Need.Withheld to exclude ports that the job may not use there.
func (p *Placer) candidateAt(s *Site) *Candidate {
	at, fl := s.candidateIn(p.pools, p.need), p.ports.fleet
	if len(p.need.Ports) > 0 && (len(fl.Rights.Holds) > 0 || fl.Rights.Unprivileged) {
		at.Need = new(*p.need)
		at.Need.Withheld = func(number int, protocol string) bool {
			return fl.Rights.Forbids(number) || fl.Holder(p.ports.job, s.Agent, number, protocol) != nil
		}
	}
	return at
}

// TakenPort is a port that a job is waiting for, but can't get on Agent.
type TakenPort struct {
	Agent  *fleet.Agent
	Number int
	// Hold is another job's claim on the port. It can be nil if the port is simply in use by a task.
	Hold *fleet.Hold
}

// missingPort returns a port that the job requires but can't get on the candidate, or the zero TakenPort. If Port.Keep is set,
// the preferred number is required when the candidate has it (even in use), or when it's in the elsewhere argument.
func (p *Placer) missingPort(at *Candidate, elsewhere []int) TakenPort {
	fl := p.ports.fleet
	for _, port := range p.need.Ports {
		number := port.Static
		if port.Keep && !fl.Rights.Forbids(port.Prefer) && (at.total.HasFree(port.Prefer) || slices.Contains(elsewhere, port.Prefer)) {
			number = port.Prefer
		}
		if number == 0 {
			continue
		}
		if h := fl.Holder(p.ports.job, at.Agent, number, port.Protocol); h != nil || port.Keep && !at.Room.HasFree(number) {
			return TakenPort{at.Agent, number, h}
		}
	}
	return TakenPort{}
}

// TakenPorts returns the job's required ports that exist on a candidate, but are in use or held for another job.
func (p *Placer) TakenPorts() (taken []TakenPort) {
	for _, at := range p.candidates {
		if port := p.missingPort(at, nil); port.Number != 0 && at.total.HasFree(port.Number) {
			taken = append(taken, port)
		}
	}
	return taken
}

// Return names the agent on which an index last ran. The index should go back there, because its clients know that agent's address.
type Return struct {
	Agent string
	// Awaited is set while the index waits for this agent, and accepts no other.
	Awaited bool
}

// backAt returns the candidate on the index's previous agent, or nil if the index can't return there.
func (p *Placer) backAt(index int, among []*Candidate, allowed func(*Candidate) bool) *Candidate {
	back, found := p.returns[index]
	if !found {
		return nil
	}
	return p.bestOf(slices.DeleteFunc(slices.Clone(among), func(at *Candidate) bool { return at.Agent.ID != back.Agent }), allowed)
}
