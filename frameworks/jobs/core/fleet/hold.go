package fleet

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Hold reserves ports for a job, even while none of its tasks is using them. That keeps the job's clients from reaching
// another job by mistake. Holds are computed from the stored state.
type Hold struct {
	Team, Job string

	spec *job.Spec
	// These fields are zero for a front door, which holds its ports on all agents that match its constraints.
	number   int
	home     job.Home
	launched time.Time
}

// IsDoor reports whether the hold belongs to a front door.
func (h *Hold) IsDoor() bool { return h.number == 0 }

// HoldsOf returns the holds of a team's front doors and services.
func HoldsOf(team string, state *job.State) (holds []Hold) {
	for _, j := range state.Jobs() {
		if j.Stopped {
			continue
		}
		for _, v := range j.Claiming() {
			if v.Spec.Task.FrontDoor != nil {
				holds = append(holds, Hold{Team: team, Job: j.Name, spec: &v.Spec})
			}
		}
		if s := j.Spec(); s.Type == job.Service && s.Task.KeepsPorts() {
			for _, i := range holders(j, state.Instances(j.Name)) {
				for _, number := range keptBy(j, i) {
					holds = append(holds, Hold{Team: team, Job: j.Name, spec: s, number: number, home: i.Home(), launched: i.Launched})
				}
			}
		}
	}
	return holds
}

func holders(j *job.Job, instances []*job.Instance) []*job.Instance {
	present := job.IndexesOf(instances)
	wanted := *j.Spec().Count - j.CountOutcomes(job.Succeeded) - j.CountOutcomes(job.Failed)
	for _, i := range slices.Backward(j.Ended) {
		if len(instances) < wanted && !present[i.Index] && j.Outcomes[i.Slot()] == "" {
			instances, present[i.Index] = append(instances, i), true
		}
	}
	return instances
}

// keptBy returns the port numbers that a job keeps reserved for an instance. It reads them from the spec, because an
// ended instance lists only its first port.
func keptBy(j *job.Job, i *job.Instance) (numbers []int) {
	v := j.VersionOf(i)
	if v == nil {
		v = j.Current()
	}
	for _, port := range j.Spec().Task.Ports {
		same := func(p job.Port) bool { return p.Prefer == port.Prefer || p.Static == port.Prefer }
		gotOther := func(p job.BoundPort) bool { return p.Name == port.Name && p.Number != port.Prefer }
		if port.Keep && slices.ContainsFunc(v.Spec.Task.Ports, same) && !slices.ContainsFunc(i.Ports, gotOther) {
			numbers = append(numbers, port.Prefer)
		}
	}
	return numbers
}

// PortRights says which ports a team's jobs may not use.
type PortRights struct {
	Team string
	// Holds has the holds of all teams. It must not be modified.
	Holds []Hold
	// Unprivileged is set if the team may not have ports below 1024.
	Unprivileged bool
}

// Forbids reports whether a port number is forbidden to the team on all agents.
func (r *PortRights) Forbids(number int) bool { return r.Unprivileged && number < firstUnprivileged }

// SetRights replaces Rights, and invalidates the index of holds if they have changed.
func (fl *Fleet) SetRights(r PortRights) {
	if !slices.Equal(r.Holds, fl.Rights.Holds) {
		fl.held = nil
	}
	fl.Rights = r
}

// holdIndex has the holds that apply to the listed agents.
type holdIndex struct {
	doors []doorHold
	kept  map[agentPort]*Hold
}

type doorHold struct {
	*Hold

	rules   []Rule
	numbers []int // the front door's port numbers, sorted
}

type agentPort struct {
	agent  string
	number int
}

func (fl *Fleet) indexHolds() *holdIndex {
	index := &holdIndex{kept: map[agentPort]*Hold{}}
	for n := range fl.Rights.Holds {
		h := &fl.Rights.Holds[n]
		if h.IsDoor() {
			d := h.spec.Task.FrontDoor
			numbers := append(d.RoutePorts(), d.HTTPPort, d.HTTPSPort)
			slices.Sort(numbers)
			index.doors = append(index.doors, doorHold{h, fl.RulesOf(h.spec), numbers})
		} else if a := fl.AgentAt(h.home); a != nil {
			// Two jobs hold the same port if one took it while the other was stopped. To avoid a deadlock, the job that launched last wins.
			at := agentPort{a.ID, h.number}
			if rival := index.kept[at]; rival == nil || rival.launched.Before(h.launched) {
				index.kept[at] = h
			}
		}
	}
	return index
}

// Holder returns the hold that keeps the named job from using a port on an agent, or nil. The job's own holds are
// ignored. Another job's hold applies only if the agent still matches that job's constraints.
func (fl *Fleet) Holder(name string, a *Agent, number int, protocol string) *Hold {
	if fl.held == nil {
		fl.held = fl.indexHolds()
	}
	isOther := func(h *Hold) bool { return h.Team != fl.Rights.Team || h.Job != name }
	for _, d := range fl.held.doors {
		if _, found := slices.BinarySearch(d.numbers, number); found && protocol != "udp" && isOther(d.Hold) && Mismatch(d.rules, a) == "" {
			return d.Hold
		}
	}
	if h := fl.held.kept[agentPort{a.ID, number}]; h != nil && isOther(h) && Mismatch(fl.RulesOf(h.spec), a) == "" {
		return h
	}
	return nil
}
