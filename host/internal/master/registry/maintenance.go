package registry

import (
	"maps"
	"strings"
	"time"
)

// Deactivation says that an operator has stopped the offers of an agent.
type Deactivation struct {
	// Drain is nil if the agent's tasks may keep running. It must not be modified.
	Drain *Drain `json:"drain,omitempty"`
	// LeaveBy is set while frameworks are asked to leave before a drain. It's their deadline, in Unix nanoseconds.
	LeaveBy int64 `json:"leave_by,omitempty"`
}

// Drain is an operator's order to end all tasks of an agent.
type Drain struct {
	Started time.Time `json:"started"`
	// MaxGrace limits the grace periods of the tasks.
	MaxGrace time.Duration `json:"max_grace"`
	// MarkGone gives up the agent for good afterwards.
	MarkGone bool `json:"mark_gone,omitempty"`
	Done     bool `json:"done,omitempty"`
}

// DeactivateAgent stores the deactivation of an admitted or unreachable agent. For other agents, it does nothing.
type DeactivateAgent struct {
	ID string `json:"id"`
	Deactivation
}

func (o DeactivateAgent) name() string { return "deactivate_agent" }

func (o DeactivateAgent) apply(s *State) error {
	_, admitted := s.Agents[o.ID]
	if _, unreachable := s.Unreachable[o.ID]; admitted || unreachable {
		put(s, s.Deactivated, o.ID, o.Deactivation)
	}
	return nil
}

// ReactivateAgent undoes DeactivateAgent.
type ReactivateAgent struct {
	ID string `json:"id"`
}

func (o ReactivateAgent) name() string { return "reactivate_agent" }

func (o ReactivateAgent) apply(s *State) error {
	drop(s, s.Deactivated, o.ID)
	return nil
}

// Machine is a machine in the maintenance schedule. It has a host name, an address, or both.
type Machine struct {
	Hostname string `json:"hostname,omitempty"`
	IP       string `json:"ip,omitempty"`
	Window
	// Down is set while the machine's agents may not register.
	Down bool `json:"down,omitempty"`
}

// Window is the time for which maintenance is planned.
type Window struct {
	// Start is in Unix nanoseconds.
	Start    int64         `json:"start"`
	Duration time.Duration `json:"duration,omitempty"`
	// Endless is set if there is no Duration.
	Endless bool `json:"endless,omitempty"`
}

// Key identifies the machine. It begins with the host name and a space.
func (m *Machine) Key() string { return strings.ToLower(m.Hostname) + " " + m.IP }

// ChangeSchedule changes the maintenance schedule. Use Pages for a large change, because all other operations would wait for it.
type ChangeSchedule struct {
	Put []Machine `json:"put,omitempty"`
	// Drop has the keys of machines.
	Drop []string `json:"drop,omitempty"`
	// Continued is set on all pages but the first, and More on all but the last.
	Continued bool `json:"continued,omitempty"`
	More      bool `json:"more,omitempty"`
}

// Pages splits the change into operations of up to n machines. Commit them in order, with no other change of the schedule in between.
// None takes effect until the last one does.
func (o ChangeSchedule) Pages(n int) (pages []ChangeSchedule) {
	machines, keys := o.Put, o.Drop
	for more := true; more; {
		drops := min(n, len(keys))
		puts := min(n-drops, len(machines))
		more = drops+puts < len(keys)+len(machines)
		pages = append(pages, ChangeSchedule{Put: machines[:puts], Drop: keys[:drops], Continued: len(pages) > 0, More: more})
		machines, keys = machines[puts:], keys[drops:]
	}
	return pages
}

func (o ChangeSchedule) name() string { return "change_schedule" }

func (o ChangeSchedule) apply(s *State) error {
	if s.Draft != nil && !o.Continued { // an earlier leader didn't finish its change
		s.Draft = nil
		s.measure()
	}
	if s.Draft == nil && o.More {
		s.Draft = maps.Clone(s.Machines)
	}
	machines := s.nextSchedule()
	for _, key := range o.Drop {
		drop(s, machines, key)
	}
	for _, m := range o.Put {
		put(s, machines, m.Key(), m)
	}
	if !o.More {
		s.Machines, s.Draft = machines, nil
	}
	return nil
}

// nextSchedule returns the draft if there is one, or else the schedule.
func (s *State) nextSchedule() map[string]Machine {
	if s.Draft != nil {
		return s.Draft
	}
	return s.Machines
}
