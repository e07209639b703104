package placement

import (
	"maps"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// countMembers makes the placer prefer the machines with the fewest members of the job. A member's data stays where the
// member first ran, so members count on that machine even while they aren't running. A machine can have several agents.
func (ps *Placers) countMembers(p *Placer, d *Demand) {
	hosts := map[int]string{}
	for _, i := range d.Peers {
		hosts[i.Index] = i.Host
	}
	for _, cl := range p.claims {
		maps.Insert(hosts, cl.Hosts())
	}
	if p.residences != nil {
		for index, h := range p.residences.homes {
			hosts[index] = h.Host
		}
	}
	ps.Look(len(hosts))
	byHost := tally{counts: map[string]*int{}}
	for _, host := range hosts {
		*byHost.of(host)++
	}
	for _, at := range p.candidates {
		at.members = byHost.of(at.Agent.Host)
	}
	p.perMachine = d.PerMachine
}

// Members returns how many members of the job are on the candidate's machine. It's 0 unless Version.HasMembers is true.
func (at *Candidate) Members() int {
	if at.members == nil {
		return 0
	}
	return *at.members
}

// Homeless reports whether an index has no data yet that ties it to a machine.
func (p *Placer) Homeless(index int) bool {
	for _, cl := range p.claims {
		if cl.Homed(index) {
			return false
		}
	}
	return p.residences == nil || p.residences.homes[index] == job.Home{}
}
