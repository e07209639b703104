// Package fleet tracks the agents: their resources, which constraints they match, and whether they are leaving or
// refusing tasks. It doesn't track the progress of jobs.
package fleet

import (
	"cmp"
	"maps"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Unlisted is the reason shown for waiting jobs until the first agent list arrives.
const Unlisted = "the master hasn't listed its agents yet"

// Agent is a machine of the cluster.
type Agent struct {
	ID, Host, Address string
	// Port is the agent's port in the master's list. It's 0 for an agent that is known only from an offer.
	Port int
	// Attributes include "hostname", and may include "region" and "zone".
	Attributes  map[string]string
	Total, Free Room
	// Pools has the non-default resource pools that jobs use, such as reservations with persistent volumes. For the default pool, see Total.
	Pools map[Pool]Stock
	// Closed agents take no new tasks. Draining agents also have their instances moved away.
	Closed, Draining bool
	// Deactivated is set if an operator has closed the agent to new tasks.
	Deactivated bool
	// Reregistered is set if the agent has reconnected instead of joining for the first time. It may already be running tasks.
	Reregistered bool
	// Refusal says why the agent refuses new tasks, if it does.
	Refusal string
	// HasPort53 is set if the agent's resources include port 53 (DNS), for any role.
	HasPort53 bool

	clone     string    // see Machine
	described time.Time // when the scheduler first saw these Attributes
}

// Offer is an offer of the agent's Free resources.
type Offer struct {
	ID    string
	Agent Agent
	// The agent is unavailable from Start until End. Either can be zero.
	Start, End time.Time
	// Borrowed is set if the resources are on loan from another role.
	Borrowed bool
}

// Fleet is one team's view of the cluster's agents.
type Fleet struct {
	*step.State

	// Agents holds the latest agent list, plus agents seen in offers since then, by ID. It's complete only if Listed is set.
	Agents map[string]*Agent
	Listed bool
	// Connected is when the connection to the master began, or zero if there is none.
	Connected time.Time
	// Rights must only be changed through SetRights.
	Rights  PortRights
	Holders Holders

	region string // the masters' region
	// machines indexes the listed agents by machine; see indexMachines.
	machines map[Machine]*Agent
	// clones maps agent IDs to host names. It only lists agents that share a host and port with another; see job.State.Clones.
	clones   map[string]string
	draining bool // true if any agent may be draining
	// redescribed is set if the attributes of an agent may have changed since the last list.
	redescribed bool
	// refusals holds the recently refused launches, and notices holds the announced maintenance. Both are keyed by agent ID.
	refusals map[string]refusal
	notices  map[string]*notice
	patterns patterns
	// held indexes the ports that are reserved for jobs (see Hold). The Holder method builds it on demand.
	held *holdIndex
}

// New returns a fleet without agents. The clones map comes from job.State.Clones.
func New(s *step.State, clones map[string]string) *Fleet {
	return &Fleet{
		State: s, Agents: map[string]*Agent{}, clones: clones, refusals: map[string]refusal{}, notices: map[string]*notice{},
		Holders: Holders{ByID: map[string]*Holder{}, unaccounted: map[string]string{}},
	}
}

// SetList replaces the list of agents. It reports whether any agent has started or stopped draining, or has other attributes.
func (fl *Fleet) SetList(agents []*Agent) (changed bool) {
	known := fl.Agents
	fl.Agents, fl.Listed, fl.draining = make(map[string]*Agent, len(agents)), true, false
	for _, a := range agents {
		fl.Agents[a.ID], fl.draining = a, fl.draining || a.Draining
		changed = changed || a.Draining != (known[a.ID] != nil && known[a.ID].Draining)
		fl.noteAttributes(a, known[a.ID])
	}
	changed, fl.redescribed = changed || fl.redescribed, false
	fl.applyRefusals()
	fl.noteClones(agents)
	fl.indexMachines(agents)
	return changed
}

// Connect records a new connection to a master in the given region.
func (fl *Fleet) Connect(region string) {
	fl.Connected, fl.region = fl.Now, region
	for _, n := range fl.notices {
		n.offer, n.end = "", step.Earlier(n.end, fl.Now.Add(step.Patience)) // the notice expires unless the master repeats it
	}
}

// NoteOffer records what an offer says about its agent, and returns the agent.
func (fl *Fleet) NoteOffer(o Offer) *Agent {
	a := o.Agent
	a.Total, a.Pools = a.Free, nil
	if known := fl.Agents[a.ID]; known != nil {
		a.Total, a.Free, a.Pools, a.Port, a.clone = known.Total, known.Free, known.Pools, known.Port, known.clone
		a.HasPort53 = a.HasPort53 || known.HasPort53
	}
	a.Refusal = fl.refusals[a.ID].reason
	fl.noteAttributes(&a, fl.Agents[a.ID])
	fl.Agents[a.ID], fl.draining = &a, fl.draining || a.Draining
	if n := fl.notices[a.ID]; !o.Start.IsZero() && (n == nil || n.offer == "") {
		fl.Announce("", a.ID, o.Start, step.Earlier(o.End, fl.Now.Add(step.Patience)))
	} else if n != nil && n.offer == "" {
		n.end = fl.Now
	}
	return &a
}

// Snapshot copies the current agents, and returns a function that loads the copy into another fleet. Any goroutine may call the function.
func (fl *Fleet) Snapshot() func(*Fleet) {
	agents, region, rights := maps.Clone(fl.Agents), fl.region, fl.Rights
	for id, a := range agents {
		agents[id] = new(*a)
		agents[id].Draining = fl.Leaving(id)
	}
	return func(other *Fleet) {
		other.Agents, other.region, other.Listed, other.draining = agents, region, true, true
		other.SetRights(rights)
		other.indexMachines(step.Sorted(agents))
	}
}

// Leaving reports whether instances should move away from an agent.
func (fl *Fleet) Leaving(agent string) bool {
	if !fl.draining && len(fl.notices) == 0 { // fast path: each review calls Leaving for every instance
		return false
	}
	a, n := fl.Agents[agent], fl.notices[agent]
	return a != nil && a.Draining || n != nil && n.near
}

// Usable reports whether an agent takes new instances.
func (fl *Fleet) Usable(agent string) bool {
	a := fl.Agents[agent]
	return a != nil && !a.Closed && a.Refusal == "" && !fl.Leaving(agent)
}

// Machine identifies an agent even after its ID changes. It includes the port, because several agents can run on one
// host, each with its own local volumes.
type Machine struct {
	Host string
	Port int
	// clone is the agent's ID if another agent has the same host and port; see job.State.Clones.
	clone string
}

// Machine returns an identity for the agent that survives a change of ID.
func (a *Agent) Machine() Machine { return Machine{a.Host, a.Port, a.clone} }

// CompareMachines orders machines by host name, and then by port.
func CompareMachines(a, b Machine) int {
	return cmp.Or(cmp.Compare(a.Host, b.Host), a.Port-b.Port, cmp.Compare(a.clone, b.clone))
}

// address returns the Machine for the host and port that a job.Home records, even if no agent is running there.
func (fl *Fleet) address(h job.Home) Machine {
	if fl.clones[h.Agent] != "" {
		return Machine{h.Host, h.Port, h.Agent}
	}
	return Machine{Host: h.Host, Port: h.Port}
}

// noteClones finds listed agents that have the same host name and port, and permanently marks them as clones in the store.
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

// Locate returns the machine that currently holds the local volumes of the given job.Home.
func (fl *Fleet) Locate(h job.Home) Machine {
	if a := fl.Agents[h.Agent]; a != nil && a.Port != 0 {
		return a.Machine()
	}
	if a := fl.machines[fl.address(h)]; a != nil {
		return a.Machine()
	}
	return fl.address(h)
}

// AgentAt is like Locate, but returns the machine's agent. It returns nil if that agent isn't listed.
func (fl *Fleet) AgentAt(h job.Home) *Agent { return fl.machines[fl.Locate(h)] }

// AgentOf returns the listed agent of a machine, or nil.
func (fl *Fleet) AgentOf(m Machine) *Agent { return fl.machines[m] }

// HasSuccessor reports whether a new agent is running on an instance's machine in place of the old agent. If so, the instance is gone.
func (fl *Fleet) HasSuccessor(i *job.Instance) bool {
	successor := fl.machines[fl.address(i.Home())]
	return i.AgentPort != 0 && successor != nil && !successor.Closed && successor.ID != i.Agent
}

// indexMachines maps each machine to its agent. It also indexes each agent under port 0, for lookups that don't know the port.
func (fl *Fleet) indexMachines(agents []*Agent) {
	fl.machines, fl.held = make(map[Machine]*Agent, 2*len(agents)), nil
	for _, a := range agents {
		for _, m := range []Machine{a.Machine(), {Host: a.Host, clone: a.clone}} {
			if known := fl.machines[m]; known == nil || known.Closed {
				fl.machines[m] = a
			}
		}
	}
}
