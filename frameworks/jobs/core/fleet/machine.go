package fleet

import (
	"cmp"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Machine identifies an agent across its IDs. Agents can share a host name, but each has its own local volumes.
type Machine struct {
	Host string
	Port int
	// clone is the agent's ID if nothing else tells it from another; see job.State.Clones.
	clone string
}

// Machine returns the agent's identity across its IDs.
func (a *Agent) Machine() Machine { return Machine{a.Host, a.Port, a.clone} }

// CompareMachines orders machines by their names.
func CompareMachines(a, b Machine) int {
	return cmp.Or(cmp.Compare(a.Host, b.Host), a.Port-b.Port, cmp.Compare(a.clone, b.clone))
}

// address returns the machine of a home, whether or not an agent has it.
func (fl *Fleet) address(h job.Home) Machine {
	if fl.clones[h.Agent] != "" {
		return Machine{h.Host, h.Port, h.Agent}
	}
	return Machine{Host: h.Host, Port: h.Port}
}

// noteClones stores which of the listed agents have the same host name and port, and marks all that ever had.
func (fl *Fleet) noteClones(agents []*Agent) {
	listed, found := make(map[Machine]int, len(agents)), map[string]string{}
	for _, a := range agents {
		listed[Machine{Host: a.Host, Port: a.Port}]++
	}
	for _, a := range agents {
		if fl.clones[a.ID] != "" {
			a.clone = a.ID
		} else if listed[Machine{Host: a.Host, Port: a.Port}] > 1 {
			a.clone, found[a.ID] = a.ID, a.Host
		}
	}
	fl.clones, fl.Out.Change.Clones = job.Merge(fl.clones, found), job.Merge(fl.Out.Change.Clones, found)
}

// Locate returns where a home is now.
func (fl *Fleet) Locate(h job.Home) Machine {
	if a := fl.Agents[h.Agent]; a != nil && a.Port != 0 {
		return a.Machine()
	}
	if a := fl.machines[fl.address(h)]; a != nil {
		return a.Machine()
	}
	return fl.address(h)
}

// AgentAt returns the listed agent that has a home now, or nil.
func (fl *Fleet) AgentAt(h job.Home) *Agent { return fl.machines[fl.Locate(h)] }

// HasSuccessor reports whether another agent has taken the place of an instance's. That shows that the instance is gone.
func (fl *Fleet) HasSuccessor(i *job.Instance) bool {
	successor := fl.machines[fl.address(i.Home())]
	return i.AgentPort != 0 && successor != nil && !successor.Closed && successor.ID != i.Agent
}

// indexMachines notes the agent of each machine. The port 0 stands for any.
func (fl *Fleet) indexMachines(agents []*Agent) {
	fl.machines = make(map[Machine]*Agent, 2*len(agents))
	for _, a := range agents {
		for _, m := range []Machine{a.Machine(), {Host: a.Host, clone: a.clone}} {
			if known := fl.machines[m]; known == nil || known.Closed {
				fl.machines[m] = a
			}
		}
	}
}
