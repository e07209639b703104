package placement

import (
	"maps"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// countMembers makes the placer prefer the machines with the fewest members of the job. It counts by host name, because
// a machine can have several agents. A member that isn't running still counts on the machine that has its data.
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

// Homeless reports whether an index has no volume data yet that would tie it to a machine.
func (p *Placer) Homeless(index int) bool {
	for _, cl := range p.claims {
		if cl.Homed(index) {
			return false
		}
	}
	return p.residences == nil || p.residences.homes[index] == job.Home{}
}
